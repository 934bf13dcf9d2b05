// The web front. Sessions are in the store, so any front can answer any request.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createNode } from 'zmqnet'

const ttl = 30 * 60_000 // A session ends after half an hour without a request.
const node = await createNode({ needs: ['price'] })

async function logIn(query) {
  const email = query.get('email')
  if (!/^\S+@\S+$/.test(email)) return [400, { error: 'Give an address: /login?email=ann@example.com' }]
  const session = randomUUID()
  await node.store.put(`sessions/${session}`, { email }, { ttl })
  return [200, { email }, { 'set-cookie': `session=${session}; HttpOnly; SameSite=Strict` }]
}

async function order(query, cookie) {
  const session = /\bsession=([\w-]{36})/.exec(cookie)?.[1]
  // Each use extends the session. One that has expired is undefined, and then nothing is written.
  const user = session && (await node.store.update(`sessions/${session}`, (known) => known, { ttl }))
  if (!user) return [401, { error: 'Log in first' }]
  const item = query.get('item')
  const cents = await node.call('price', item, { idempotent: true })
  if (cents === undefined) return [404, { error: 'No such item' }]
  const placed = { id: randomUUID(), email: user.value.email, item, cents }
  await node.store.put(`orders/${placed.id}`, placed)
  await node.publish(`orders/${placed.id}`, placed, { until: 1 })
  return [201, placed]
}

async function route({ method, url, headers }) {
  const { pathname, searchParams } = new URL(url, 'http://shop')
  if (method === 'POST' && pathname === '/login') return await logIn(searchParams)
  if (method === 'POST' && pathname === '/orders') return await order(searchParams, headers.cookie)
  return [404, { error: 'POST /login?email=… or /orders?item=…' }]
}

const server = createServer(async (request, response) => {
  const [status, body, headers] = await route(request).catch((error) => {
    console.error(error.message)
    return [503, { error: 'Try again later' }]
  })
  // A front that closes asks for no further request on this connection.
  if (!server.listening) response.setHeader('connection', 'close')
  response.writeHead(status, { 'content-type': 'application/json', ...headers })
  response.end(`${JSON.stringify(body)}\n`)
})
await node.ready(60_000)
await once(server.listen(Number(process.env.PORT), '127.0.0.1'), 'listening')
// Open requests still need the mesh, so the server closes first.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => server.close(() => node.close()))
console.log('ready')
