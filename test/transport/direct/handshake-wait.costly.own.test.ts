/** The synchronous wait of a dial after a stall, with sockets that speak no ZMTP. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import test from 'ava'
import { HandshakeWatch, WAIT, writeNow } from '../../../src/transport/direct/handshake-wait.ts'
import { freePorts, HANGS_MS, until } from '../../support/mesh.ts'

/** Long enough to earn the longest wait. */
const STALL_MS = WAIT.maxMs / WAIT.shareOfStall + 100
const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/** Starts a server in a thread, which answers while this one is blocked. Returns its port. */
async function serve(t, onSocket: string) {
  const script = `const server = require('node:net').createServer((socket) => {
    socket.on('error', () => {})
    ${onSocket}
  })
  const { parentPort } = require('node:worker_threads')
  server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port))`
  const thread = new Worker(script, { eval: true, execArgv: [] })
  t.teardown(() => thread.terminate())
  return (await once(thread, 'message'))[0]
}

function watch(t, socket, onBytes = () => {}) {
  const seen = { reads: 0, text: '', ends: [] }
  const watch = new HandshakeWatch(socket, {
    received(bytes) {
      seen.reads += 1
      seen.text += bytes
      if (bytes.length > 0) onBytes(watch, seen)
    },
    ended(error) {
      seen.ends.push(error?.code)
      watch.end()
    },
  })
  t.teardown(() => watch.end())
  return { watch, seen }
}

/** The socket is paused, so that only the wait reads from it. */
function dial(t, port, onBytes = () => {}) {
  const socket = connect(port, '127.0.0.1').pause()
  socket.on('error', () => {})
  t.teardown(() => socket.destroy())
  return watch(t, socket, (...rest) => onBytes(socket, ...rest))
}

test.serial('HandshakeWatch does no synchronous reads unless the event loop has stalled', async (t) => {
  const socket = connect(await serve(t, `socket.write('>')`), '127.0.0.1')
  t.teardown(() => socket.destroy())
  const { seen, watch: watched } = watch(t, socket)
  socket.resume()
  await until(() => socket.bytesRead > 0 || seen.text !== '', 'the server has greeted')
  t.true(seen.reads === 0 || watched.stalledMs > 0)
})

test.serial(
  'HandshakeWatch stops its synchronous wait for a silent peer, and does not wait again after the next stall',
  async (t) => {
    const { seen, watch } = dial(t, await serve(t, ''))
    block(STALL_MS)
    await nextTurn()
    const { reads } = seen
    t.true(reads > 1)
    const { stalledMs } = watch
    block(1000)
    await until(() => watch.stalledMs >= stalledMs + 900 && seen.reads > reads, 'the stall is noticed')
    // Each stall has one read, and a slow machine may add stalls of 100 ms.
    t.true(seen.reads - reads <= 1 + (watch.stalledMs - stalledMs - 900) / 100)
  },
)

/**
 * Blocks, and earns a wait that only its dials end. That wait outlasts its test, so a test with a silent peer
 * must come earlier in this file.
 */
function earnLongWait(t): void {
  const usual = { ...WAIT }
  Object.assign(WAIT, { shareOfStall: HANGS_MS, maxMs: HANGS_MS })
  t.teardown(() => Object.assign(WAIT, usual))
  block(300)
}

test.serial(
  'after a stall, HandshakeWatch completes several round trips within one event loop turn',
  async (t) => {
    const port = await serve(t, `socket.write('>'); socket.pipe(socket)`)
    const { seen } = dial(t, port, (socket, watch, { text }) => {
      if (text.length === 4) watch.end()
      else writeNow(socket, Buffer.from(String(text.length)))
    })
    earnLongWait(t)
    t.is(await new Promise((resolve) => setImmediate(() => resolve(seen.text))), '>123')
  },
)

test.serial(
  'HandshakeWatch reports a closed and a refused connection during its synchronous wait',
  async (t) => {
    const ports = [await serve(t, `socket.end('bye')`), ...(await freePorts(1))]
    const [closed, refused] = ports.map((port) => dial(t, port).seen)
    earnLongWait(t)
    await nextTurn()
    t.like([closed, refused], [{ text: 'bye', ends: [undefined] }, { ends: ['ECONNREFUSED'] }])
  },
)

for (const [what, handle] of [
  ['no handle', undefined],
  ['the handle of Windows', { fd: -1 }],
])
  test.serial(
    `HandshakeWatch does no synchronous I/O on a socket with ${what}, but still measures the stall`,
    async (t) => {
      const written = []
      const socket = {
        _handle: handle,
        connecting: true,
        bytesRead: 0,
        write: (bytes) => written.push(bytes),
      }
      const { seen, watch: watched } = watch(t, socket)
      block(500)
      await nextTurn()
      writeNow(socket, Buffer.of(1))
      t.deepEqual([seen.reads, seen.ends, written], [0, [], [Buffer.of(1)]])
      t.true(watched.stalledMs >= 400)
    },
  )
