// Serves a page, and streams the tokens of any worker to it. Usage: node gateway.mjs [HTTP_PORT] [BIND]
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { createNode } from 'zmqnet'
import { serveHttp } from 'zmqnet/http'

const [port = '3000', bind = '127.0.0.1:7001'] = process.argv.slice(2)
const token = process.env.ZMQNET_HTTP_TOKEN ?? randomUUID()
const page = readFileSync(new URL('page.html', import.meta.url))

const node = await createNode({ name: 'gateway-*', network: 'tokens', bind })
const server = createServer((request, response) => {
  if (request.url === '/') response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page)
  else response.writeHead(404).end()
}).listen(Number(port), '127.0.0.1')
const { url } = await serveHttp(node, server, { call: ['tokens'], token })

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, async () => {
    await node.close({ drain: 30_000 }) // Open streams finish first.
    server.close()
  })
console.log(`Workers join at ${node.address}`)
console.log(`Open ${url}/#${token}`)
