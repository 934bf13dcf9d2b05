/**
 * The transport between processes: one is killed, one is stopped, one only thinks hard, and one says goodbye
 * and ends. Killed, stopped and busy are three different answers; the times are printed with `npx ava
 * --verbose`.
 */

import { existsSync, readdirSync } from 'node:fs'
import type { ExecutionContext } from 'ava'
import ava from 'ava'
import type { ConnectionId } from '../../src/base/ids.ts'
import type { Transport } from '../../src/transport/transport.ts'
import { socketsOf, test } from '../support/both-sockets.ts'
import { type Running, startScript } from '../support/child.ts'
import { stopwatch } from '../support/steady-clock.ts'
import { open, type Recorder, send } from './recorder.ts'

const script = new URL('./peer-process.js', import.meta.url)

interface Peer {
  readonly child: Running
  readonly endpoint: string
}

async function listening(t: ExecutionContext, endpoint = 'tcp://127.0.0.1:0'): Promise<Peer> {
  const child = startScript(t, script, ['listen', endpoint, socketsOf(t).sockets ?? ''])
  return { child, endpoint: await child.message<string>() }
}

const isUp = (seen: { kind: string }): boolean => seen.kind === 'up'

/** Talks until the link is 300 ms old: only then it is dialed again at once. */
async function talk(transport: Transport, recorder: Recorder, link: ConnectionId): Promise<void> {
  for (let round = 1; performance.now() - recorder.seen[0]!.atMs < 300; round += 1) {
    await send(transport, link, ['ping'])
    await recorder.until(() => recorder.count('receive') === round)
  }
}

async function down(recorder: Recorder, cause: string): Promise<number> {
  return (await recorder.first((seen) => seen.kind === 'down' && seen.cause === cause)).atMs
}

test.serial(
  'after SIGKILL of its peer, a link reports "closed" and "refused" within 500 ms, and reconnects after a restart',
  async (t) => {
    const peer = await listening(t)
    const client = open(t)
    const link = client.transport.dial([peer.endpoint])
    await client.recorder.first(isUp)
    await talk(client.transport, client.recorder, link)
    const killedAt = performance.now()
    const elapsedMs = stopwatch()
    peer.child.kill('SIGKILL')
    const closedMs = (await down(client.recorder, 'closed')) - killedAt
    const refusedMs = (await down(client.recorder, 'refused')) - killedAt
    t.log(`closed after ${closedMs.toFixed(1)} ms, refused after ${refusedMs.toFixed(1)} ms`)
    t.true(elapsedMs() < 500, `refused after ${refusedMs} ms`)
    t.is(await send(client.transport, link, ['anybody?']), 'gone')
    const from = client.recorder.seen.length
    await listening(t, peer.endpoint)
    const listeningAt = performance.now()
    const { atMs } = await client.recorder.first(isUp, from)
    t.log(`up ${(atMs - listeningAt).toFixed(1)} ms after the successor listened`)
    t.is(await send(client.transport, link, ['hello again']), 'sent')
  },
)

ava.serial(
  'after SIGSTOP of its peer, a probed link goes down as "silent", and comes up after SIGCONT',
  async (t) => {
    const peer = await listening(t)
    const client = open(t)
    const link = client.transport.dial([peer.endpoint])
    await client.recorder.first(isUp)
    await talk(client.transport, client.recorder, link)
    const elapsedMs = stopwatch()
    const stoppedAt = performance.now()
    peer.child.kill('SIGSTOP')
    // The signal may come later than a first question, which one of the threads of the process then answers.
    const asking = setInterval(() => client.transport.probe(link, false), 100)
    t.teardown(() => clearInterval(asking))
    const silentMs = (await down(client.recorder, 'silent')) - stoppedAt
    t.log(`silent after ${silentMs.toFixed(0)} ms`)
    t.true(elapsedMs() < 1500, `silent after ${silentMs} ms`)
    const from = client.recorder.seen.length
    peer.child.kill('SIGCONT')
    await client.recorder.first(isUp, from)
    t.true(client.recorder.downs.every((cause) => cause === 'silent'))
  },
)

test.serial(
  'a link to a process with a blocked event loop stays up under backpressure, and loses no message',
  async (t) => {
    const peer = await listening(t)
    const client = open(t)
    const link = client.transport.dial([peer.endpoint])
    await client.recorder.first(isUp)
    const blocking = peer.child.message()
    peer.child.process.send(1500)
    t.is(await blocking, 'blocking')
    const free = peer.child.message()
    let isFree = false
    void free.then(() => {
      isFree = true
    })
    let sent = 0
    // Far more than the high-water marks and the buffers of the system hold: the sends pause, the link must not
    // break.
    while (!isFree) {
      client.transport.probe(link, false, socketsOf(t).sockets === 'direct' ? 'connection' : 'greeting')
      t.is(await send(client.transport, link, [new Uint8Array(65_536)]), 'sent')
      sent += 1
    }
    t.true(sent > 16)
    t.is(await send(client.transport, link, ['how many?']), 'sent')
    await client.recorder.first((seen) => seen.kind === 'receive')
    t.deepEqual(client.recorder.texts, [['how many?', String(sent + 1)]])
    t.deepEqual(client.recorder.downs, [])
  },
)

test.serial(
  'a process exits by itself after closing its transport, and its last message arrives',
  async (t) => {
    const server = open(t)
    const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
    const child = startScript(t, script, ['goodbye', endpoint, socketsOf(t).sockets ?? ''], {
      stdio: 'inherit',
      deadlineMs: 5000,
    })
    const { atMs } = await server.recorder.first((seen) => seen.kind === 'receive')
    const elapsedMs = stopwatch()
    t.is(server.recorder.texts[0]?.[0], 'goodbye')
    t.is((await child.ended()).code, 0)
    t.log(`ended ${(performance.now() - atMs).toFixed(0)} ms after its goodbye`)
    t.true(elapsedMs() < 2000)
  },
)

const descriptors = '/proc/self/fd'
const onLinux = existsSync(descriptors) ? test.serial : test.serial.skip

onLinux('links that are reset and transports that are closed leave no file descriptors behind', async (t) => {
  const count = (): number => readdirSync(descriptors).length
  let expected = 0
  for (let round = 0; round < 4; round += 1) {
    const [server, client] = [open(t), open(t)]
    const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
    const links = Array.from({ length: 5 }, () => client.transport.dial([endpoint]))
    await client.recorder.until(() => client.recorder.count('up') === 5)
    for (const link of links) client.transport.reset(link)
    await client.recorder.until(() => client.recorder.count('up') === 10)
    await Promise.all([server.transport.close(), client.transport.close()])
    if (round === 0) {
      // What the first round leaves (the shared context) is the measure for the others.
      await settled(count)
      expected = count()
    }
  }
  await settled(count)
  t.true(count() <= expected, `${count()} descriptors, expected ${expected}`)
})

/**
 * Waits until a number has not changed for ten looks, each 20 ms after the other: libzmq closes in the
 * background.
 */
async function settled(count: () => number): Promise<void> {
  const giveUpAt = performance.now() + 5000
  for (let same = 0, last = -1; same < 10 && performance.now() < giveUpAt; ) {
    await new Promise((resolve) => setTimeout(resolve, 20))
    same = count() === last ? same + 1 : 0
    last = count()
  }
}

onLinux('unencrypted transports share the threads of one ZeroMQ context', async (t) => {
  const threads = (): number => readdirSync('/proc/self/task').length
  await open(t).transport.listen('tcp://127.0.0.1:0')
  const before = threads()
  for (let count = 0; count < 20; count += 1) await open(t).transport.listen('tcp://127.0.0.1:0')
  t.true(threads() < before + 10)
})
