/** On direct sockets, the next slow handler waits for handshakes and writes that advance. */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import test from 'ava'
import { DirectIo } from '../../../src/transport/direct/pending-io.ts'
import { HANGS_MS, startNode, until } from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'
import { skipsWithout } from '../../support/skip.ts'
import { ipcEndpoint } from '../../transport/recorder.ts'

const PATIENT = { to: 'worker', deadline: HANGS_MS }
const compute = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 250)

test.serial('a large reply is written before the next slow handler begins', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const peers = { peers: ['caller', 'worker'].map((name) => ({ name, address: ipcEndpoint(t) })) }
  const [caller, worker] = await Promise.all(
    peers.peers.map(({ name }) => startNode(t, { name, peers, sockets: 'direct' })),
  )
  let [begun, answered] = [0, 0]
  const behind = []
  worker.handle('render', (isSlow) => {
    if (isSlow) compute(behind.push(begun++ - answered))
    return Buffer.alloc(500_000)
  })
  // A new link sends small fragments until it is measured.
  for (let count = 0; count < 30; count += 1) await caller.call('render', false, PATIENT)
  await Promise.all(
    Array.from({ length: 6 }, () => caller.call('render', true, PATIENT).then(() => answered++)),
  )
  t.true(Math.max(...behind) <= 2, `unanswered calls at the start of each handler: ${behind}`)
})

test.serial('a secure node with slow handlers completes handshakes in both directions', async (t) => {
  const { peers, invite } = await secureFiles(t, ['worker', 'caller'])
  const start = (name) => startNode(t, { name, peers, invite: invite(name), sockets: 'direct' })
  const nodes = [await start('worker')]
  const isLinked = () => nodes.every((node) => node.peers()[0].link === 'open')
  nodes[0].handle('job', () => isLinked() || compute())
  const calls = Array.from({ length: 12 }, () => nodes[0].call('job', 0, PATIENT))
  nodes.push(await start('caller'))
  const results = await Promise.all(calls)
  t.is(results.at(-1), true)
})

test('more writes to a stuck reader are no progress, but its reading is', async (t) => {
  if (skipsWithout(t, 'Unix sockets')) return
  const path = ipcEndpoint(t).slice('ipc://'.length)
  const server = createServer({ pauseOnConnect: true }).listen(path)
  const socket = connect(path)
  t.teardown(() => server.close() && socket.destroy())
  const [[reader]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')])
  const io = new DirectIo()
  const write = () => {
    socket.write(Buffer.alloc(2 ** 22))
    io.wrote(socket)
    return io.progress()
  }
  t.deepEqual([write(), write(), io.isPending], [1, 1, true])
  reader.resume()
  await until(() => io.progress() > 1 && !io.isPending, 'all is written')
})
