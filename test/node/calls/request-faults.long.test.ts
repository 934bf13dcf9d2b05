/**
 * Requests over real sockets while peers are away, come back, or the network between them misbehaves. What
 * happens to processes that die is in test/processes/.
 */

import test from 'ava'
import {
  EventLog,
  errorOf,
  HANGS_MS,
  peersOf,
  portOf,
  rerouted,
  signal,
  startMesh,
  startNode,
  until,
  within,
} from '../../support/mesh.ts'
import { stopwatch } from '../../support/steady-clock.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'

test.serial('a call to a node that never starts fails with NOT_SENT and is safe to retry', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const elapsedMs = stopwatch()
  const error = await errorOf(t, alpha.call('x', 1, { to: 'bravo', timeout: 100, retries: 2 }))
  t.like(error, { code: 'NOT_SENT', outcome: 'not-sent', safeToRetry: true, peer: 'bravo' })
  t.regex(error.message, /^Cannot call "x" on "bravo": not reached within \d+ ms, nothing was sent$/)
  t.true(elapsedMs() < 1000)
  t.is(alpha.status().counters.retries, 0)
})

test('a call and a send succeed if their target node starts while they are still waiting', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const alpha = await startNode(t, { name: 'alpha', peers })
  const reply = alpha.call('who', 1, { to: 'bravo', timeout: 300, retries: 20 })
  const early = alpha.send('note', 1, { to: 'bravo' })
  await until(() => alpha.peers()[0]?.state === 'dead', 'alpha gives bravo up')
  const bravo = await startNode(t, { name: 'bravo', peers })
  bravo.handle('who', () => 'bravo is here')
  bravo.handle('note', () => {})
  t.is(await reply, 'bravo is here')
  t.is((await early).outcome, 'delivered')
})

test('an unsent call is answered by the new incarnation of a node that restarts during the retries', async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo'])
  const events = new EventLog(alpha)
  await bravo.close()
  await events.first('link:down bravo')
  const reply = alpha.call('who', 1, { to: 'bravo', timeout: 200, retries: 30 })
  const again = await startNode(t, { name: 'bravo', peers })
  again.handle('who', () => again.incarnation)
  t.is(await reply, again.incarnation)
  await events.first('peer:restarted bravo')
})

test('a reply lost in a disconnect is fetched again without running the handler twice', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const bravo = await startNode(t, { name: 'bravo', peers, advertise: proxy.address })
  const alpha = await startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) })
  await alpha.ready()
  let runs = 0
  const [started, go] = [signal(), signal()]
  bravo.handle('work', async () => {
    runs += 1
    started.resolve()
    await go.promise
    return 'done'
  })
  const reply = alpha.call('work', 1, { to: 'bravo', timeout: 300, retries: 20 })
  await started.promise
  proxy.stall()
  go.resolve()
  // The answer is on its way into the stalled proxy now; what it holds is lost with the cut.
  await until(() => bravo.status().counters.sent > 0, 'bravo sends')
  proxy.cut()
  proxy.resume()
  proxy.mend()
  t.is(await reply, 'done')
  t.is(runs, 1)
})

test('a link that silently drops all traffic is replaced, and the call is answered on the new connection', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const bravo = await startNode(t, { name: 'bravo', peers, advertise: proxy.address })
  bravo.handle('who', () => 'bravo')
  const alpha = await startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) })
  await alpha.ready()
  const events = new EventLog(alpha)
  proxy.stall()
  const reply = alpha.call('who', 1, { to: 'bravo', timeout: 300, retries: 20 })
  const ends = ['link:reset bravo', 'link:down bravo']
  await until(() => ends.some((line) => events.count(line) > 0), 'the link ends')
  proxy.drop()
  proxy.resume()
  t.is(await within(HANGS_MS, reply, 'the request'), 'bravo')
})

test('calls in flight on a lost link are resent after the reconnect, and each runs once', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const bravo = await startNode(t, { name: 'bravo', peers, advertise: proxy.address })
  const runs = new Map<number, number>()
  bravo.handle('count', (index: number) => {
    runs.set(index, (runs.get(index) ?? 0) + 1)
    return index
  })
  const alpha = await startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) })
  await alpha.ready()
  const sentBefore = alpha.status().counters.sent
  proxy.stall()
  const replies = Array.from({ length: 200 }, (_, index) =>
    alpha.call('count', index, { to: 'bravo', timeout: 1000, retries: 4 }),
  )
  // The congestion window (R19) holds some calls at the caller, and these must succeed too.
  await until(() => alpha.status().counters.sent >= sentBefore + 100, 'half are in flight')
  proxy.drop()
  proxy.resume()
  const settled = await Promise.allSettled(replies)
  t.is(settled.filter((each) => each.status === 'fulfilled').length, 200)
  t.is(runs.size, 200)
  t.true([...runs.values()].every((count) => count === 1))
})

test('a call succeeds after its TCP connection was half-closed', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const bravo = await startNode(t, { name: 'bravo', peers, advertise: proxy.address })
  bravo.handle('who', () => 'bravo')
  const alpha = await startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) })
  await alpha.ready()
  proxy.halfClose()
  t.is(await alpha.call('who', 1, { to: 'bravo', timeout: 500, retries: 10 }), 'bravo')
})

test('network latency raises rttMs, but causes no peer or link event', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const bravo = await startNode(t, { name: 'bravo', peers, advertise: proxy.address })
  bravo.handle('who', () => 'bravo')
  const alpha = await startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) })
  await alpha.ready()
  const events = new EventLog(alpha)
  proxy.delayMs = 60
  const startedAt = performance.now()
  t.is(await alpha.call('who', undefined, { to: 'bravo' }), 'bravo')
  t.true(performance.now() - startedAt >= 115)
  await until(() => (alpha.peers()[0]?.rttMs ?? 0) >= 115, 'the round trip of 120 ms is measured')
  t.deepEqual(events.changes, [])
})
