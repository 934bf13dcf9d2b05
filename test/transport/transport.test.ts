/**
 * The transport over real sockets of this process: starts in any order, breaks, comes back, pushes back,
 * refuses, closes.
 */

import { connect, createServer, type Socket } from 'node:net'
import type { ExecutionContext } from 'ava'
import { Context, Dealer, Router } from 'zeromq'
import type { ConnectionId } from '../../src/base/ids.ts'
import { TURN } from '../../src/event-loop/turn-budget.ts'
import { TRANSPORT_SETTINGS } from '../../src/transport/settings.ts'
import type { SendResult, Transport } from '../../src/transport/transport.ts'
import { test } from '../support/both-sockets.ts'
import { HANGS_MS, signal, until } from '../support/mesh.ts'
import { skipsWithout } from '../support/skip.ts'
import { stopwatch } from '../support/steady-clock.ts'
import { open, send, tcpEndpoint } from './recorder.ts'

const isUp = (seen: { kind: string }): boolean => seen.kind === 'up'
const block = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/** A raw ROUTER that nobody reads, as a peer that takes nothing more. */
async function deafRouter(t: ExecutionContext): Promise<string> {
  const router = new Router({ context: new Context({ blocky: false }), receiveHighWaterMark: 1, linger: 0 })
  t.teardown(() => router.close())
  await router.bind('tcp://127.0.0.1:0')
  return router.lastEndpoint as string
}

/** An endpoint that was free a moment ago. */
async function freeEndpoint(): Promise<string> {
  const server = createServer()
  const endpoint = await tcpEndpoint(server)
  await new Promise((resolve) => server.close(resolve))
  return endpoint
}

/**
 * How long nothing must move before a send counts as pending: much longer than any I/O thread waits for its
 * turn.
 */
const QUIET_MS = 800

/**
 * Sends big messages until one stays pending. Those who use it run one after the other, so that the machine
 * is calm.
 */
async function fillUp(
  transport: Transport,
  connection: ConnectionId,
): Promise<{ sent: number; pending: Promise<SendResult> }> {
  const body = new Uint8Array(1024 * 1024)
  const elapsedMs = stopwatch()
  for (let sent = 0; sent < 200; sent += 1) {
    const pending = signal<SendResult>()
    let result: SendResult | undefined
    transport.send(connection, [body], (settled) => {
      result = settled
      pending.resolve(settled)
    })
    const endsAt = elapsedMs() + QUIET_MS
    await until(() => result !== undefined || elapsedMs() >= endsAt, 'the send settles or stays pending')
    if (result === undefined) return { sent, pending: pending.promise }
    if (result !== 'sent') throw new Error(`Expected sent, got ${result}`)
  }
  throw new Error('The peer took everything')
}

test('listen() on a port range skips a port in use, and binds within one event loop turn', async (t) => {
  const taken = await open(t).transport.listen('tcp://127.0.0.1:0')
  const port = Number(taken.split(':').at(-1))
  let isLater = false
  setImmediate(() => {
    isLater = true
  })
  const bound = await open(t).transport.listen(`tcp://127.0.0.1:${port}-${port + 100}`)
  t.false(isLater)
  t.not(bound, taken)
})

test('messages of one or two frames are delivered both ways, and describe() names each connection', async (t) => {
  const [server, client] = [open(t), open(t)]
  const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
  t.regex(endpoint, /^tcp:\/\/127\.0\.0\.1:\d+$/)
  const link = client.transport.dial([endpoint])
  await client.recorder.first(isUp)
  t.is(await send(client.transport, link, ['one']), 'sent')
  t.is(await send(client.transport, link, ['head', 'body']), 'sent')
  await server.recorder.until(() => server.recorder.count('receive') === 2)
  t.deepEqual(server.recorder.texts, [['one'], ['head', 'body']])
  const inbound = server.recorder.seen[0]?.connection as ConnectionId
  t.is(await send(server.transport, inbound, ['re', 'body']), 'sent')
  await client.recorder.first((seen) => seen.kind === 'receive' && seen.connection === link)
  t.deepEqual(client.recorder.texts, [['re', 'body']])
  t.is(client.transport.describe(link), endpoint)
  t.is(server.transport.describe(inbound), `inbound ${inbound}`)
  t.deepEqual([server.recorder.faults, client.recorder.faults], [[], []])
})

test('a link that is dialed before its peer listens comes up later, and an earlier send is not delivered', async (t) => {
  const endpoint = await freeEndpoint()
  const client = open(t, { redialMs: 20 })
  const link = client.transport.dial([endpoint])
  await client.recorder.first((seen) => seen.kind === 'down' && seen.cause === 'refused')
  t.is(await send(client.transport, link, ['too early']), 'gone')
  const server = open(t)
  t.is(await server.transport.listen(endpoint), endpoint)
  await client.recorder.first(isUp)
  t.is(await send(client.transport, link, ['hello']), 'sent')
  await server.recorder.first((seen) => seen.kind === 'receive')
  t.deepEqual(server.recorder.texts, [['hello']], 'what was sent too early was not delivered late')
})

test('refused dials are reported as "refused", and the delay between them grows', async (t) => {
  if (skipsWithout(t, 'instant refusal')) return
  const client = open(t, { redialMs: 20, redialMaxMs: 200 })
  client.transport.dial([await freeEndpoint()])
  await client.recorder.until(() => client.recorder.downs.length >= 6)
  t.true(client.recorder.downs.every((cause) => cause === 'refused'))
  const at = client.recorder.seen.map((seen) => seen.atMs)
  // The fifth pause is half of 200 ms or more; without growth it would be 20 ms or less.
  t.true(at[5]! - at[4]! > 90, at.join(' '))
})

test('a dial to a server that accepts but never answers goes down as "silent", not as "refused"', async (t) => {
  const sockets = new Set<{ destroy(): void }>()
  const mute = createServer((socket) => sockets.add(socket.on('error', () => undefined)))
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    mute.close()
  })
  const client = open(t, { silentAfterMs: 50, dialTimeoutMs: 100, dialTimeoutMaxMs: 200, redialMs: 20 })
  client.transport.dial([await tcpEndpoint(mute)])
  await client.recorder.until(() => client.recorder.downs.length >= 2)
  t.deepEqual(client.recorder.downs, ['silent', 'silent'])
})

test('a dial to an HTTP server reports a failed handshake, and goes down as "silent"', async (t) => {
  const http = createServer((socket) => {
    socket.on('error', () => undefined)
    socket.end('HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'.repeat(3))
  })
  t.teardown(() => http.close())
  const client = open(t)
  client.transport.dial([await tcpEndpoint(http)])
  const { text } = (await client.recorder.first((seen) => seen.kind === 'fault')) as { text?: string }
  t.regex(text ?? '', /^The handshake with tcp:\/\/127\.0\.0\.1:\d+ failed/)
  await client.recorder.first((seen) => seen.kind === 'down')
  t.true(client.recorder.downs.every((cause) => cause === 'silent'))
})

test('a probed link goes down as "silent" when the network drops all data, and comes up when it recovers', async (t) => {
  const server = open(t)
  const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
  const sockets = new Set<Socket>()
  let isCut = false
  const network = createServer((inner) => {
    const outer = connect(Number(endpoint.split(':')[2]), '127.0.0.1')
    for (const [from, to] of [
      [inner, outer],
      [outer, inner],
    ] as const) {
      sockets.add(from)
      from.on('error', () => undefined).on('close', () => to.destroy())
      from.on('data', (bytes) => isCut || to.write(bytes))
    }
  })
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    network.close()
  })
  const quick = {
    silentAfterMs: 300,
    dialTimeoutMs: 600,
    // The attempt whose greeting was swallowed lasts so long.
    handshakeMs: 600,
    redialMs: 20,
  }
  const client = open(t, quick)
  const link = client.transport.dial([await tcpEndpoint(network)])
  await client.recorder.first(isUp)
  t.is(await send(client.transport, link, ['heard']), 'sent')
  await server.recorder.first((seen) => seen.kind === 'receive')
  // After a stall, the first dials have been reported as silent too, although the link came up.
  const downsBefore = client.recorder.downs.length
  isCut = true
  // A probe that a stall has delayed gives no verdict, so a node probes for as long as its peer is quiet.
  await until(() => {
    client.transport.probe(link, false)
    return client.recorder.downs.length >= downsBefore + 2
  }, 'the link and its next dial are silent')
  t.is(await send(client.transport, link, ['lost']), 'gone')
  t.true(client.recorder.downs.every((cause) => cause === 'silent'))
  const from = client.recorder.seen.length
  isCut = false
  await client.recorder.first(isUp, from)
})

test.serial(
  'a stall of the local event loop during a dial or a probe does not take the link down',
  async (t) => {
    const server = open(t)
    const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
    const { silentAfterMs } = TRANSPORT_SETTINGS
    const client = open(t, { silentAfterMs, dialTimeoutMs: HANGS_MS })
    const up = client.recorder.up.bind(client.recorder)
    client.recorder.up = (connection) => {
      up(connection)
      client.transport.probe(connection, false)
      // The probe has 400 ms, and takes a deadline that is another 400 ms late for a stall.
      block(850)
    }
    const link = client.transport.dial([endpoint])
    block(silentAfterMs + 150)
    await client.recorder.first(isUp)
    // A wrong verdict needs a few turns to be reported, and each round takes at least one.
    for (let round = 1; round <= 20; round += 1) {
      t.is(await send(client.transport, link, ['message']), 'sent')
      await server.recorder.until(() => server.recorder.count('receive') === round)
      await new Promise((resolve) => setImmediate(resolve))
    }
    t.deepEqual(client.recorder.downs, [])
  },
)

test('a peer that restarts on its port is down, then up, and messages flow again', async (t) => {
  const client = open(t, { redialMs: 20 })
  const first = open(t)
  const endpoint = await first.transport.listen('tcp://127.0.0.1:0')
  const link = client.transport.dial([endpoint])
  await client.recorder.first(isUp)
  await first.transport.close()
  await client.recorder.first((seen) => seen.kind === 'down' && seen.cause === 'closed')
  t.is(await send(client.transport, link, ['into the void']), 'gone')
  const second = open(t, { rebindMs: HANGS_MS })
  // The port was closed a moment ago; libzmq gives it back with a delay that listen must bear.
  t.is(await second.transport.listen(endpoint), endpoint)
  const from = client.recorder.seen.findIndex((seen) => seen.kind === 'down')
  await client.recorder.first(isUp, from)
  t.is(await send(client.transport, link, ['again']), 'sent')
  await second.recorder.first((seen) => seen.kind === 'receive')
  t.deepEqual(second.recorder.texts, [['again']])
  t.is(client.recorder.downs.filter((cause) => cause === 'closed').length, 1, 'one break is told once')
})

test.serial(
  'a send to a peer that never reads stays pending, and reset() settles it as "gone"',
  async (t) => {
    const client = open(t)
    const link = client.transport.dial([await deafRouter(t)])
    await client.recorder.first(isUp)
    const { sent, pending } = await fillUp(client.transport, link)
    t.true(sent > 0)
    client.transport.reset(link)
    t.is(await pending, 'gone')
    await client.recorder.until(() => client.recorder.count('up') >= 2)
    t.is(await send(client.transport, link, ['fresh']), 'sent')
    t.deepEqual(client.recorder.downs, [], 'a reset is no break')
  },
)

test.serial(
  'a send that is pending when the connection breaks settles as "gone", and is not resent after reconnecting',
  async (t) => {
    const context = new Context({ blocky: false })
    const deaf = new Router({ context, receiveHighWaterMark: 1, linger: 0 })
    await deaf.bind('tcp://127.0.0.1:0')
    const endpoint = deaf.lastEndpoint as string
    const client = open(t, { redialMs: 20 })
    const link = client.transport.dial([endpoint])
    await client.recorder.first(isUp)
    const { pending } = await fillUp(client.transport, link)
    deaf.close()
    t.is(await pending, 'gone')
    const server = open(t, { rebindMs: HANGS_MS })
    await server.transport.listen(endpoint)
    await client.recorder.until(() => client.recorder.count('up') >= 2)
    t.is(await send(client.transport, link, ['hello']), 'sent')
    await server.recorder.first((seen) => seen.kind === 'receive')
    t.deepEqual(server.recorder.texts, [['hello']])
  },
)

test.serial('hangUp() settles a pending send as "gone", and emits no down event', async (t) => {
  const client = open(t)
  const link = client.transport.dial([await deafRouter(t)])
  await client.recorder.first(isUp)
  const { pending } = await fillUp(client.transport, link)
  client.transport.hangUp(link)
  t.is(await pending, 'gone')
  t.is(await send(client.transport, link, ['more']), 'gone')
  t.deepEqual(client.recorder.downs, [])
})

test('sends to an inbound peer that never reads report "full", while other peers are still served', async (t) => {
  const server = open(t)
  const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
  const deaf = new Dealer({ context: new Context({ blocky: false }), receiveHighWaterMark: 1, linger: 0 })
  t.teardown(() => deaf.close())
  deaf.connect(endpoint)
  await deaf.send('deaf')
  const client = open(t)
  const link = client.transport.dial([endpoint])
  await client.recorder.first(isUp)
  await send(client.transport, link, ['good'])
  await server.recorder.until(() => server.recorder.count('receive') === 2)
  const inbound = (text: string): ConnectionId =>
    server.recorder.seen.find(
      (seen) => seen.kind === 'receive' && Buffer.from(seen.frames[0]!).toString() === text,
    )?.connection as ConnectionId
  let result: SendResult = 'sent'
  let sent = 0
  // Each refusal is a state of one moment; the peer is full for good once a pause does not make room.
  while (result === 'sent' && sent < 5000) {
    result = await send(server.transport, inbound('deaf'), [new Uint8Array(65_536)])
    if (result === 'sent') sent += 1
  }
  t.is(result, 'full')
  const both = [
    send(server.transport, inbound('deaf'), [new Uint8Array(65_536)]),
    send(server.transport, inbound('good'), ['for you']),
  ]
  t.is((await Promise.all(both))[1], 'sent', 'two sends in one turn do not meet')
  await client.recorder.first((seen) => seen.kind === 'receive')
  t.deepEqual(client.recorder.texts, [['for you']])
  t.deepEqual(server.recorder.faults, [])
})

test('a send to an inbound peer that has disconnected reports "gone"', async (t) => {
  const server = open(t)
  const client = open(t)
  const link = client.transport.dial([await server.transport.listen('tcp://127.0.0.1:0')])
  await client.recorder.first(isUp)
  await send(client.transport, link, ['hello'])
  const { connection } = await server.recorder.first((seen) => seen.kind === 'receive')
  await client.transport.close()
  // The ROUTER learns of the end from its I/O thread: until then it may still take messages.
  let result: SendResult = 'sent'
  for (const giveUpAt = performance.now() + HANGS_MS; result !== 'gone' && performance.now() < giveUpAt; ) {
    result = await send(server.transport, connection as ConnectionId, ['answer'])
    await new Promise((resolve) => setImmediate(resolve))
  }
  t.is(result, 'gone')
  t.is(await send(server.transport, connection as ConnectionId, ['answer']), 'gone')
  t.deepEqual(server.recorder.faults, [])
})

test('a burst of 10,000 messages arrives in order, and timers are not starved by it', async (t) => {
  const [server, client] = [open(t), open(t)]
  const link = client.transport.dial([await server.transport.listen('tcp://127.0.0.1:0')])
  await client.recorder.first(isUp)
  let expected = 0
  let isInOrder = true
  let beforeTimer: number | undefined
  server.recorder.onReceive = (_, frames) => {
    if (expected === 0) setTimeout(() => (beforeTimer = expected), 1)
    // Each message takes a millisecond until the timer rings. So their count is a time that no stall adds to.
    if (beforeTimer === undefined) block(1)
    isInOrder &&= Number(Buffer.from(frames[0]!).toString()) === expected
    expected += 1
  }
  for (let number = 0; number < 10_000; number += 1) {
    if ((await send(client.transport, link, [String(number)])) !== 'sent') t.fail('a send was refused')
  }
  await server.recorder.until(() => expected === 10_000)
  t.true(isInOrder)
  t.true(beforeTimer < 2 * TURN.maxMs, `the timer rang after ${beforeTimer} messages`)
})

test('an empty message and a four-frame message are delivered unchanged', async (t) => {
  const server = open(t)
  const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
  const stranger = new Dealer({ context: new Context({ blocky: false }), linger: 0, routingId: 'chosen' })
  t.teardown(() => stranger.close())
  stranger.connect(endpoint)
  await stranger.send('')
  await stranger.send(['a', '', 'c', 'd'])
  await server.recorder.until(() => server.recorder.count('receive') === 2)
  t.deepEqual(server.recorder.texts, [[''], ['a', '', 'c', 'd']])
  t.is(server.recorder.seen[0]?.connection, server.recorder.seen[1]?.connection)
  t.is(await send(server.transport, server.recorder.seen[0]?.connection as ConnectionId, ['re']), 'sent')
  t.is(String((await stranger.receive())[0]), 're')
})

test('a peer that sends a frame above maxFrameBytes is disconnected, and other peers are still served', async (t) => {
  const server = open(t, { maxFrameBytes: 100_000 })
  const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
  const [greedy, good] = [open(t, { redialMs: 20 }), open(t)]
  const [greedyLink, goodLink] = [greedy.transport.dial([endpoint]), good.transport.dial([endpoint])]
  await Promise.all([greedy.recorder.first(isUp), good.recorder.first(isUp)])
  await send(greedy.transport, greedyLink, [new Uint8Array(100_001)])
  await greedy.recorder.first((seen) => seen.kind === 'down' && seen.cause === 'closed')
  t.is(await send(good.transport, goodLink, [new Uint8Array(100_000)]), 'sent')
  await server.recorder.first((seen) => seen.kind === 'receive')
  t.is(server.recorder.count('receive'), 1)
  t.deepEqual(good.recorder.downs, [])
})

test('an exception in the receive listener is reported, and later messages are still delivered', async (t) => {
  const [server, client] = [open(t), open(t)]
  const endpoint = await server.transport.listen('tcp://127.0.0.1:0')
  server.recorder.onReceive = () => {
    throw new Error('a bug')
  }
  const link = client.transport.dial([endpoint])
  await client.recorder.first(isUp)
  await send(client.transport, link, ['one'])
  await send(client.transport, link, ['two'])
  await server.recorder.until(() => server.recorder.faults.length === 2)
  t.deepEqual(server.recorder.texts, [['one'], ['two']])
  t.regex(server.recorder.faults[0] as string, /a bug/)
})

test.serial('close() settles a pending send as "gone", and is idempotent', async (t) => {
  const client = open(t)
  const link = client.transport.dial([await deafRouter(t)])
  await client.recorder.first(isUp)
  const { pending } = await fillUp(client.transport, link)
  let result: SendResult | undefined
  void pending.then((settled) => {
    result = settled
  })
  const seenBefore = client.recorder.seen.length
  await Promise.all([client.transport.close(), client.transport.close()])
  t.is(result, 'gone')
  await client.transport.close()
  t.is(client.recorder.seen.length, seenBefore, 'nothing is told after close')
  t.is(await send(client.transport, link, ['late']), 'gone')
})
