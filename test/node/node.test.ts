/**
 * A node as its user meets it: how it starts in any order, what it shows of itself and its peers, and how it
 * ends.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { createNode, type NodeEvent, ZmqnetError } from '../../src/index.ts'
import { simulate } from '../../src/sim/index.ts'
import {
  EventLog,
  errorOf,
  freePorts,
  HANGS_MS,
  LogLines,
  local,
  PATIENT_TICK_MS,
  peersOf,
  portOf,
  signal,
  startClient,
  startMesh,
  startNode,
  until,
  within,
} from '../support/mesh.ts'
import { folderFor } from '../support/secure-mesh.ts'
import { stopwatch } from '../support/steady-clock.ts'

test('nodes that start simultaneously connect to each other', async (t) => {
  const mesh = await startMesh(t, ['alpha', 'bravo', 'charlie', 'delta', 'echo'])
  t.deepEqual(
    mesh.charlie.peers().map((peer) => `${peer.name} ${peer.state} ${peer.link}`),
    ['alpha alive open', 'bravo alive open', 'delta alive open', 'echo alive open'],
  )
})

test('nodes that start one by one in any order find each other', async (t) => {
  for (const order of ['abc', 'cab', 'bca']) {
    const peers = await peersOf(['a', 'b', 'c'])
    const nodes = []
    for (const name of order) {
      nodes.push(await startNode(t, { name, peers }))
      const links = () => nodes[0].peers().filter(({ link }) => link === 'open')
      await until(() => links().length === nodes.length - 1, `${name} has joined the first node`)
    }
    await Promise.all(nodes.map((node) => node.ready(HANGS_MS)))
    await Promise.all(nodes.map((node) => node.close()))
  }
  t.pass()
})

test.serial(
  'a node that starts three seconds late is connected in both directions within 200 ms',
  async (t) => {
    await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
    sim.crash('bravo')
    const alpha = sim.node('alpha')
    const events = new EventLog(alpha)
    await sim.run(3000)
    await sim.restart('bravo')
    const startedAt = sim.now
    await sim.settle(Promise.all([alpha.ready(), sim.node('bravo').ready()]))
    t.true(sim.now - startedAt < 200, `${sim.now - startedAt} ms`)
    await sim.run(100)
    t.deepEqual(events.changes, ['peer:dead bravo', 'peer:alive bravo', 'link:up bravo'])
  },
)

test('createNode fails with ADDRESS_IN_USE if its address is taken', async (t) => {
  const { peers } = await startMesh(t, ['alpha'])
  const error = await errorOf(t, createNode({ name: 'alpha', peers }))
  t.like(error, { code: 'ADDRESS_IN_USE', outcome: 'not-sent', safeToRetry: true })
  t.is(error.message, `Cannot start "alpha" on 127.0.0.1:${portOf(peers, 'alpha')}: the address is in use`)
})

test('createNode fails with CONFIG if the bind address does not belong to this machine', async (t) => {
  const error = await errorOf(t, createNode({ name: 'alpha', bind: '192.0.2.1:0', insecure: true }))
  t.like(error, { code: 'CONFIG', safeToRetry: false })
  t.regex(error.message, /^Cannot start "alpha" on 192\.0\.2\.1:0: this machine does not have this address; /)
})

test('a node that cannot start closes its socket', async (t) => {
  const { peers } = await peersOf(['alpha'])
  for (const wrong of [{ labels: { text: 'x'.repeat(17_000) } }, { needs: [''] }])
    await t.throwsAsync(createNode({ name: 'alpha', peers: { peers }, ...wrong }))
  await t.notThrowsAsync(startNode(t, { name: 'alpha', peers: { peers } }))
})

test("a second node with a running node's name gets NAME_TAKEN, and the first keeps working", async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo'], { tickMs: PATIENT_TICK_MS })
  bravo.handle('who', () => 'the first bravo')
  const events = new EventLog(alpha)
  const [port] = await freePorts(1)
  const second = await startNode(t, { name: 'bravo', peers, bind: local(port) })
  const taken = await new EventLog(second).first('name:taken')
  t.like(taken, { holder: bravo.address })
  t.is(await alpha.call('who', undefined, { to: 'bravo' }), 'the first bravo')
  t.is(
    (await errorOf(t, second.call('x', 1, { to: 'alpha', timeout: HANGS_MS, retries: 0 }))).code,
    'NAME_TAKEN',
  )
  t.like(bravo.peers()[0], { state: 'alive', link: 'open' })
  t.deepEqual(
    events.changes.filter((line) => line !== 'hello:refused'),
    [],
  )
  t.true(events.count('hello:refused') >= 1)
})

test("status() and peers() report the node's identity, its counters and the state of each peer", async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo'], { network: 'mine' })
  const status = alpha.status()
  t.like(status, { name: 'alpha', network: 'mine', incarnation: alpha.incarnation })
  t.is(status.address, local(portOf(peers, 'alpha')))
  t.is(status.address, alpha.address)
  t.true(Number.isSafeInteger(alpha.incarnation) && alpha.incarnation !== bravo.incarnation)
  const isAtEase = ({ rttMs, busy, state }) => rttMs !== undefined && !busy && state === 'alive'
  const peer = await until(() => alpha.peers().find(isAtEase), 'a round trip is measured')
  t.like(peer, { name: 'bravo', state: 'alive', busy: false, link: 'open', incarnation: bravo.incarnation })
  t.deepEqual(peer?.outages, { count: 0, longestMs: 0, totalMs: 0 })
  t.true((peer?.lastSeenMs ?? -1) >= 0 && (peer?.openMs ?? -1) >= 0)
  const { counters } = alpha.status()
  t.true(counters.sent > 0 && counters.received > 0 && counters.framesSent > 0 && counters.framesReceived > 0)
  t.is(counters.violations, 0)
})

test('a healthy mesh counts no drop, retry or reset', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  await sim.run(5000)
  t.like(sim.node('alpha').status().counters, { dropped: 0, violations: 0, retries: 0, resets: 0 })
})

test('a node bound to all interfaces logs and reports an address that others can dial', async (t) => {
  const network = `wide-${process.pid}`
  const open = { insecure: true, bind: '*:0', network }
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', ...open, log })
  const command = `zmqnet serve --seed ${alpha.address} --network ${network} --insecure`
  t.deepEqual(log.matching(/join/), [`info others can join with: ${command}`])
  const bravo = await startNode(t, { name: 'bravo', ...open, seeds: [alpha.address] })
  await bravo.ready(HANGS_MS)
  const client = await startClient(t, 'alpha', { seeds: [alpha.status().address] })
  t.is((await client.status()).name, 'alpha')
})

test('members() returns the node itself, followed by its peers', async (t) => {
  const { alpha } = await startMesh(t, ['alpha', 'bravo'])
  const [own, ...others] = alpha.members()
  const { address, incarnation } = alpha
  t.like(own, { name: 'alpha', address, incarnation, state: 'alive', link: 'open', encrypted: false })
  t.deepEqual(
    others.map(({ name }) => name),
    alpha.peers().map(({ name }) => name),
  )
})

test('peer:left reaches its listeners, and an error thrown by one of them is logged', async (t) => {
  const log = new LogLines()
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers, log })
  const bravo = await startNode(t, { name: 'bravo', peers })
  await alpha.ready()
  alpha.on('peer:left', () => {
    throw new Error('my listener is broken')
  })
  const left = new Promise((resolve) => alpha.on('peer:left', ({ peer }) => resolve(peer)))
  await bravo.close()
  t.is(await left, 'bravo')
  t.regex(await log.first(/listener/), /^warn a listener to "peer:left" failed: Error: my listener is broken/)
})

test('status().counters counts sent and received messages on both nodes', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  bravo.handle('x', () => 1)
  const before = { alpha: alpha.status().counters, bravo: bravo.status().counters }
  await Promise.all(
    Array.from({ length: 500 }, () => alpha.call('x', undefined, { to: 'bravo', timeout: HANGS_MS })),
  )
  const after = { alpha: alpha.status().counters, bravo: bravo.status().counters }
  t.true(after.alpha.sent - before.alpha.sent >= 500 && after.alpha.received - before.alpha.received >= 500)
  t.true(after.bravo.sent - before.bravo.sent >= 500 && after.bravo.received - before.bravo.received >= 500)
  // What is queued together leaves together.
  t.true(after.alpha.framesSent - before.alpha.framesSent < 100)
})

test("a node logs a status line at startup and on each peer change, and logs a peer's restart", async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const log = new LogLines()
  await startNode(t, { name: 'alpha', peers, log, tick: PATIENT_TICK_MS })
  const port = portOf(peers, 'alpha')
  t.is(log.lines[0], `info alpha listens on 127.0.0.1:${port} in network zmqnet, 1 peers`)
  const alone =
    /^info 0 of 1 peers online: bravo not seen yet; sent \d+, received \d+, dropped 0; no outages$/
  await log.first(alone)
  const bravo = await startNode(t, { name: 'bravo', peers })
  await log.first(/^info 1 of 1 peers online: bravo alive; .* no outages$/)
  t.is(log.matching(/^info peer bravo is alive$/).length, 1)
  await bravo.close()
  await log.first(/^info peer bravo has left$/)
  await log.first(/^info 0 of 1 peers online: bravo left; .*; no outages$/)
  await startNode(t, { name: 'bravo', peers })
  await log.first(/^info peer bravo restarted$/)
  await log.first(/^info 1 of 1 peers online: bravo alive; .*; no outages$/)
  t.deepEqual(log.matching(/^(warn|error)/), [])
})

test('a logger that throws does not break calls', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const broken = (): never => {
    throw new Error('The disk is full')
  }
  const log = { debug: broken, info: broken, warn: broken, error: broken }
  const alpha = await startNode(t, { name: 'alpha', peers, log })
  const bravo = await startNode(t, { name: 'bravo', peers, log })
  await Promise.all([alpha.ready(), bravo.ready()])
  bravo.handle('x', () => 1)
  t.is(await alpha.call('x', undefined, { to: 'bravo' }), 1)
  await bravo.close()
})

test('events() gives each reader the peer and link events in order, and ends when the node closes', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers, tick: PATIENT_TICK_MS })
  const [first, second] = [new EventLog(alpha), new EventLog(alpha)]
  const bravo = await startNode(t, { name: 'bravo', peers })
  await first.first('peer:alive bravo')
  await alpha.ready(HANGS_MS)
  await bravo.close()
  await first.first('link:down bravo')
  const again = await startNode(t, { name: 'bravo', peers })
  await first.first('peer:restarted bravo')
  await alpha.ready(HANGS_MS)
  const [peer] = alpha.peers()
  t.is(peer?.incarnation, again.incarnation)
  await alpha.close()
  await until(() => first.isEnded && second.isEnded, 'both readers end')
  t.deepEqual(first.lines, second.lines)
  const states = first.changes.filter((line) => line.startsWith('peer:'))
  t.deepEqual(states, ['peer:alive bravo', 'peer:left bravo', 'peer:restarted bravo', 'peer:alive bravo'])
  const links = first.lines.filter((line) => line.startsWith('link:'))
  t.deepEqual(links, ['link:up bravo', 'link:down bravo', 'link:up bravo'])
})

test('breaking out of one events() loop does not affect other readers', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const other = new EventLog(alpha)
  const seen: NodeEvent[] = []
  const reading = (async () => {
    for await (const event of alpha.events()) {
      seen.push(event)
      break
    }
  })()
  await startNode(t, { name: 'bravo', peers })
  await within(HANGS_MS, reading, 'the reader that breaks off')
  await until(() => other.lines.length >= 2, 'the other reader')
  t.is(seen.length, 1)
})

test('ready() fails with TIMEOUT and names the peer that is missing', async (t) => {
  const peers = await peersOf(['alpha', 'bravo', 'charlie'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  await startNode(t, { name: 'bravo', peers })
  await until(() => alpha.peers()[0]?.link === 'open', 'bravo is linked')
  const error = await errorOf(t, alpha.ready(100))
  t.is(error.code, 'TIMEOUT')
  t.regex(error.message, /^"alpha" was not ready within 100 ms: charlie is (suspect|dead) \(link down\)$/)
})

test('close() waits for running handlers, refuses new work, and makes peers emit peer:left', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const events = new EventLog(alpha)
  const [started, go] = [signal(), signal()]
  bravo.handle('work', async () => {
    started.resolve()
    await go.promise
    return 'done'
  })
  const running = alpha.call('work', undefined, { to: 'bravo' })
  await started.promise
  const closing = bravo.close({ drain: 2 * HANGS_MS })
  t.like(await errorOf(t, alpha.call('work', 1, { to: 'bravo', whenDown: 'fail' })), {
    code: 'REJECTED',
    safeToRetry: true,
  })
  go.resolve()
  t.is(await running, 'done')
  await within(HANGS_MS, closing, 'the close, once nothing runs any more')
  const mine = await errorOf(t, bravo.call('x', undefined, { to: 'alpha' }))
  t.like(mine, { code: 'CLOSED', outcome: 'not-sent', safeToRetry: true })
  t.is(mine.message, 'Cannot call "x" on "alpha": "bravo" is closing or closed')
  t.is((await errorOf(t, bravo.send('x', undefined, { to: 'alpha' }))).code, 'CLOSED')
  t.is((await errorOf(t, bravo.broadcast('x'))).code, 'CLOSED')
  t.is((await errorOf(t, bravo.ready())).code, 'CLOSED')
  await events.first('peer:left bravo')
  const theirs = await errorOf(t, alpha.call('work', 1, { to: 'bravo', whenDown: 'fail' }))
  t.like(theirs, { code: 'NOT_SENT', outcome: 'not-sent', safeToRetry: true })
  t.is(theirs.message, 'Cannot call "work" on "bravo": "bravo" has left')
  const send = await errorOf(t, alpha.send('work', 1, { to: 'bravo', timeout: 100 }))
  t.like(send, { code: 'NOT_SENT', outcome: 'not-sent', safeToRetry: true })
})

test.serial('the reply of a handler that finishes during close() always reaches the caller', async (t) => {
  for (let round = 0; round < 20; round += 1) {
    const peers = await peersOf(['alpha', 'bravo'])
    const [alpha, bravo] = [
      await startNode(t, { name: 'alpha', peers }),
      await startNode(t, { name: 'bravo', peers }),
    ]
    await Promise.all([alpha.ready(), bravo.ready()])
    const events = new EventLog(alpha)
    const [started, go] = [signal(), signal<string>()]
    bravo.handle('work', () => {
      started.resolve()
      return go.promise
    })
    const running = alpha.call('work', 1, { to: 'bravo', timeout: HANGS_MS, retries: 0 })
    await started.promise
    const closing = bravo.close({ drain: HANGS_MS })
    // Now nothing but the answer is left to be sent, and the connection ends right behind it.
    await until(() => alpha.peers()[0]?.announced['zmqnet.closing'], 'alpha knows that bravo closes')
    go.resolve('the last word')
    await events.first('peer:left bravo')
    t.is(await running, 'the last word', `round ${round}`)
    await closing
    await alpha.close()
  }
})

test.serial(
  'close() aborts the handlers that still run when drain expires, and logs a warning',
  async (t) => {
    const peers = await peersOf(['alpha', 'bravo'])
    const log = new LogLines()
    const alpha = await startNode(t, { name: 'alpha', peers })
    const bravo = await startNode(t, { name: 'bravo', peers, log })
    const [started, reason] = [signal(), signal<string>()]
    bravo.handle('never', (_body, context) => {
      context.signal.addEventListener('abort', () => reason.resolve(context.signal.reason.code))
      started.resolve()
      return new Promise(() => {})
    })
    const running = errorOf(t, alpha.call('never', 1, { to: 'bravo', timeout: 60_000, retries: 0 }))
    await started.promise
    const startedAt = performance.now()
    const elapsedMs = stopwatch()
    await bravo.close({ drain: 150 })
    const tookMs = performance.now() - startedAt
    t.true(tookMs >= 145 && elapsedMs() < 600, `${tookMs} ms`)
    t.is(await reason.promise, 'CLOSED')
    t.like(await running, { code: 'PEER_DOWN', outcome: 'unknown' })
    t.deepEqual(log.matching(/^warn/), [
      'warn Handlers that still ran after 150 ms and were cut off: 1; give close() a longer "drain", or "background: true" if a handler awaits it',
    ])
  },
)

test.serial('close() without pending work is fast, even if a peer is unreachable', async (t) => {
  const peers = await peersOf(['alpha', 'bravo', 'charlie'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const bravo = await startNode(t, { name: 'bravo', peers })
  await until(() => alpha.peers()[0]?.link === 'open' && bravo.peers()[0]?.link === 'open', 'both are linked')
  const elapsedMs = stopwatch()
  await alpha.close()
  await bravo.close()
  t.true(elapsedMs() < 500, `${elapsedMs()} ms`)
})

test('close() fails pending operations with CLOSED, and the outcome unknown or not-sent as appropriate', async (t) => {
  const peers = await peersOf(['alpha', 'bravo', 'charlie'])
  // With such ticks, whoever is not there is not dead before the end.
  const alpha = await startNode(t, { name: 'alpha', peers, tick: PATIENT_TICK_MS })
  const bravo = await startNode(t, { name: 'bravo', peers })
  await until(() => alpha.peers()[0]?.link === 'open', 'bravo is there')
  bravo.handle('never', () => new Promise(() => {}))
  const events = new EventLog(alpha)
  const waiting = alpha.ready(60_000)
  const sent = alpha.call('never', undefined, { to: 'bravo', timeout: 60_000 })
  const unsent = alpha.call('never', undefined, { to: 'charlie' })
  const note = alpha.send('never', undefined, { to: 'charlie' })
  const cast = alpha.broadcast('never', undefined, { timeout: 60_000 })
  await alpha.close({ drain: 100 })
  t.like(await errorOf(t, sent), { code: 'CLOSED', outcome: 'unknown', safeToRetry: false })
  t.like(await errorOf(t, unsent), { code: 'CLOSED', outcome: 'not-sent', safeToRetry: true })
  t.like(await errorOf(t, note), { code: 'CLOSED', outcome: 'not-sent' })
  t.is((await errorOf(t, waiting)).code, 'CLOSED')
  const result = await cast
  t.deepEqual(result.missing.map((each) => `${each.peer} ${each.reason}`).sort(), [
    'bravo not-awaited',
    'charlie not-awaited',
  ])
  await until(() => events.isEnded, 'the events end')
  t.deepEqual(await alpha.events().next(), { done: true, value: undefined })
})

test('close() can be called repeatedly, and ready() then fails with CLOSED', async (t) => {
  const { alpha } = await startMesh(t, ['alpha', 'bravo'])
  await Promise.all([alpha.close(), alpha.close({ drain: 5 })])
  await alpha.close()
  t.is((await errorOf(t, alpha.ready(100))).code, 'CLOSED')
  t.is(alpha.status().name, 'alpha')
})

test('await using closes a node and frees its address', async (t) => {
  const peers = await peersOf(['alpha'])
  let events: EventLog
  {
    await using alpha = await createNode({ name: 'alpha', peers })
    events = new EventLog(alpha)
    t.is(alpha.peers().length, 0)
  }
  await until(() => events.isEnded, 'the events end')
  await startNode(t, { name: 'alpha', peers })
})

test('createNode reports all invalid options in one CONFIG error', async (t) => {
  const peers = await peersOf(['alpha'])
  const bad = { name: 'al pha', peers, bind: 'nowhere', tick: -1, statusEvery: 5 }
  const error = await t.throwsAsync(createNode(bad), { instanceOf: ZmqnetError, code: 'CONFIG' })
  for (const part of ['name:', 'bind:', 'tick:', 'statusEvery:']) {
    t.true(error.message.includes(part), `${part} in ${error.message}`)
  }
})

test("a seed that is down or in another network causes one warning, and none at the other network's node", async (t) => {
  const [blueLog, greenLog] = [new LogLines(), new LogLines()]
  const blue = await startNode(t, { name: 'alpha', network: 'blue', bind: '127.0.0.1:0', log: blueLog })
  const [unused = ''] = (await peersOf(['x'])).peers.map(({ address }) => address)
  const seeds = [blue.address, unused]
  const green = await startNode(t, { name: 'bravo', network: 'green', seeds, log: greenLog })
  await greenLog.first(/^warn seed .*: refused$/)
  await greenLog.first(/^warn seed .*: This is network "blue", not "green"$/)
  const asked = new EventLog(blue)
  await until(() => asked.lines.length > 2, 'bravo asks again')
  // A stall makes a dial slow, which is a problem of its own.
  t.is(greenLog.matching(/^warn seed (?!.*: no answer$)/).length, 2)
  t.deepEqual(blueLog.matching(/^warn/), [])
  t.is(green.status().seeds.length, 2)
})

test('a node does not delete a file that is at its ipc path', async (t) => {
  const path = join(folderFor(t), 'data.txt')
  writeFileSync(path, 'data')
  await t.throwsAsync(startNode(t, { name: 'alpha', bind: `ipc://${path}` }), {
    code: 'CONFIG',
    message: /not a socket/,
  })
  t.is(readFileSync(path, 'utf8'), 'data')
})
