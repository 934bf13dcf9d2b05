/**
 * Streams on real sockets: in the numbers of a model server, and inside a web server.
 */

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import test from 'ava'
import {
  errorOf,
  HANGS_MS,
  peersOf,
  signal,
  startClient,
  startMesh,
  startNode,
  until,
} from '../../support/mesh.ts'

const PATIENT = { timeout: 4 * HANGS_MS, idle: 4 * HANGS_MS, wait: HANGS_MS }

test.serial('V18: 1,000 streams with bodies of 100 kB run concurrently on one worker', async (t) => {
  const { web, worker } = await startMesh(t, ['web', 'worker'])
  const all = signal()
  let running = 0
  worker.handle('chat', async function* (prompt) {
    running += 1
    if (running === 1000) all.resolve()
    await all.promise
    yield prompt.length
  })
  const prompt = Buffer.alloc(100_000)
  const read = async () => {
    for await (const item of web.stream('chat', prompt, PATIENT)) return item
  }
  t.deepEqual(await Promise.all(Array.from({ length: 1000 }, read)), Array(1000).fill(100_000))
})

test.serial(
  'R7: a call beyond "maxWork" fails with OVERLOADED and names the option, until capacity is freed',
  async (t) => {
    const peers = await peersOf(['web', 'worker'])
    const web = await startNode(t, { name: 'web', peers })
    const worker = await startNode(t, { name: 'worker', peers, maxWork: 1024 * 1024 })
    const end = signal()
    let running = 0
    worker.handle('job', () => {
      running += 1
      return end.promise
    })
    const call = (options) => web.call('job', Buffer.alloc(400_000), { deadline: HANGS_MS, ...options })
    const accepted = [call({ to: 'worker' }), call({ to: 'worker' })]
    await until(() => running === 2, 'two jobs run', HANGS_MS)
    const error = await errorOf(t, call({ to: 'worker' }))
    t.is(error.code, 'OVERLOADED')
    t.regex(error.message, /"maxWork" \(--max-work\) allows 1048576/)
    const waiting = call({})
    end.resolve()
    await Promise.all([...accepted, waiting])
    t.is(running, 3)
  },
)

test.serial(
  "H6: a client's call waits instead of failing while its node is at the maxWork limit",
  async (t) => {
    const peers = await peersOf(['web', 'worker'])
    await startNode(t, { name: 'web', peers, maxWork: 1024 * 1024 })
    const worker = await startNode(t, { name: 'worker', peers })
    const client = await startClient(t, 'web', { peers })
    const end = signal()
    let running = 0
    worker.handle('job', () => {
      running += 1
      return end.promise
    })
    const call = () => client.call('job', Buffer.alloc(400_000), { deadline: HANGS_MS, wait: HANGS_MS })
    const all = Promise.all([call(), call(), call()])
    await until(() => running === 2, 'two jobs run')
    // Its answer comes after the refusal.
    await client.ping()
    end.resolve()
    await all
    t.is(running, 3)
  },
)

test.serial(
  'an HTTP server can still respond after passing its request as the input of a call that ends early',
  async (t) => {
    const { web, worker } = await startMesh(t, ['web', 'worker'])
    worker.handle('save', async (name, { input }) => {
      if (name === '/known') return 'known'
      for await (const _ of input) throw new Error('This is no picture')
    })
    const server = createServer((input, response) =>
      web.call('save', input.url, { input, ...PATIENT }).then(
        (reply) => response.end(reply),
        () => response.writeHead(400).end(),
      ),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => server.close().closeAllConnections())
    for (const [path, status] of [
      ['/known', 200],
      ['/other', 400],
    ]) {
      const posting = request({ host: '127.0.0.1', port: server.address().port, path, method: 'POST' })
      posting.write(Buffer.alloc(20_000))
      const [response] = await once(posting, 'response')
      posting.end()
      t.is(response.resume().statusCode, status)
    }
  },
)
