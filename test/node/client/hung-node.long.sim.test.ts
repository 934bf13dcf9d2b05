/** N2: a client that leaves a hung node still gets the replies to the calls that it cannot repeat. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'
import { authorityOf } from '../../../src/sim/keys.ts'

const MINUTE = { deadline: 60_000 }
const codeOf = (promise: Promise<unknown>) => promise.catch(({ code }) => code)

/** The client begins at "main". Its handler `report` blocks the event loop, and then waits. */
async function scene(t, options = {}, seeds = ['main']) {
  const sim = await simulate({ seed: 1, nodes: ['main', 'spare', 'third'], store: ['third'], ...options })
  t.teardown(() => sim.close())
  const runs: string[] = []
  sim.node('main').handle('report', async ([blockMs, waitMs = 1]) => {
    runs.push('report')
    sim.stall('main', blockMs)
    await sim.sleep(waitMs, 'main')
    return 'done'
  })
  for (const name of ['main', 'spare']) sim.node(name).handle('where', () => name)
  await sim.run(2000)
  const client = await sim.client({ seeds })
  await sim.settle(client.ping())
  await sim.run(100)
  const untilMoved = () => sim.runUntil(() => client.node !== 'main', 15_000)
  return { sim, client, runs, untilMoved }
}

for (const secure of [false, true])
  for (const turnMs of [0, 300])
    for (const to of [undefined, 'main']) {
      const kind = `${secure ? 'secure' : 'plain'}, turns of ${turnMs} ms, ${to ? 'direct' : 'relayed'}`
      test(`N2: a client that fails over still gets the reply of a handler that blocks for 25 s (${kind})`, async (t) => {
        const { sim, client, runs } = await scene(t, { secure }, ['main', 'spare'])
        const compute = () => {
          sim.stall('client-1', turnMs)
          sim.after(1, compute, 'client-1')
        }
        const report = codeOf(client.call('report', [25_000], { ...MINUTE, to }))
        if (turnMs > 0) sim.after(5, compute, 'client-1')
        await sim.run(20_000)
        t.not(client.node, 'main')
        t.deepEqual([await sim.settle(report), runs], ['done', ['report']])
      })
    }

test('N2: after a failover, idempotent calls and store reads do not wait for the hung node', async (t) => {
  const { sim, client, untilMoved } = await scene(t)
  void codeOf(client.call('report', [40_000], MINUTE))
  await sim.run(100)
  const others = [client.call('where', 0, { ...MINUTE, idempotent: true }), client.store.get('key', MINUTE)]
  await untilMoved()
  t.deepEqual(await sim.settle(Promise.all(others), 3000), ['spare', undefined])
})

test('N2: a hung node that resumes ends the subscriptions, streams and lock waits of a client that left', async (t) => {
  const { sim, client, untilMoved } = await scene(t)
  const main = sim.node('main')
  let signal: AbortSignal
  main.handle('items', async function* (_, context) {
    signal = context.signal
    for (;;) yield await sim.sleep(100, 'main')
  })
  await sim.settle(client.subscribe('news', () => {}, { onGap: () => {} }))
  const read = async () => {
    for await (const _ of client.stream('items'));
  }
  const streamed = codeOf(read())
  const held = sim.node('third').store.lock('door', () => sim.sleep(17_000, 'third'))
  await sim.run(100)
  const locked = client.store.lock('door', () => 'locked', { wait: 60_000 })
  await sim.run(100)
  const report = client.call('report', [15_000, 30_000], MINUTE)
  await untilMoved()
  t.is(await sim.settle(streamed, 100), 'PEER_DOWN')
  await sim.settle(held)
  t.is(await sim.settle(locked, 2000), 'locked')
  t.true(signal.aborted)
  const { acked } = await sim.settle(sim.node('third').publish('news', 1, { until: 'all' }))
  t.false(acked.includes('main'))
  t.is(await sim.settle(report), 'done')
})

for (const [end, withinMs] of [
  ['crash', 100],
  ['cut', 5000],
  ['revoke', 1000],
] as const)
  test(`N2: a client's pending call at a hung node fails with PEER_DOWN when that node is lost (${end})`, async (t) => {
    const { sim, client, untilMoved } = await scene(t, { secure: end === 'revoke' })
    const report = client.call('report', [50_000], MINUTE).catch((error) => error)
    await untilMoved()
    if (end === 'cut') sim.partition(['main'], ['spare', 'third', 'client-1'])
    else if (end === 'crash') sim.crash('main')
    else {
      const body = { name: 'main', statement: authorityOf(sim.seed, 'sim').revoke('main', 0) }
      await sim.settle(sim.node('spare').call('zmqnet.revoke', body, { to: 'third' }))
    }
    t.like(await sim.settle(report, withinMs), { code: 'PEER_DOWN', outcome: 'unknown' })
  })

test('N2: a client returns to a formerly hung node if no other is left, and its pending call there completes', async (t) => {
  const { sim, client, untilMoved } = await scene(t)
  const report = client.call('report', [15_000, 40_000], MINUTE)
  await untilMoved()
  await sim.run(6000)
  for (const name of ['spare', 'third']) sim.crash(name)
  await sim.runUntil(() => client.node === 'main', 5000)
  t.is(await sim.settle(client.call('where', 0, { to: 'main' }), 1000), 'main')
  t.is(await sim.settle(report), 'done')
})

test('N2: a hung node that resumes does not run store requests that the client has retried elsewhere', async (t) => {
  const { sim, client, untilMoved } = await scene(t)
  const report = client.call('report', [15_000, 5000], MINUTE)
  await sim.run(6000)
  const put = codeOf(client.store.put('key', 'old')).then(() => client.store.put('key', 'new'))
  const locked = client.store.lock('door', () => {})
  await untilMoved()
  await sim.settle(Promise.all([put, locked]))
  t.is(await sim.settle(report), 'done')
  const { store } = sim.node('third')
  t.is((await sim.settle(store.get('key'))).value, 'new')
  t.is(await sim.settle(codeOf(store.lock('door', () => 'free', { wait: 0 }))), 'free')
})

test('a client with an open call at a hung node still falls back to its seeds', async (t) => {
  const setup = (node, name) => node.handle('who', () => name)
  await using sim = await simulate({ seed: 1, nodes: ['a', 'b', 'c'], setup })
  await sim.run(2000)
  await sim.stop('c')
  await sim.run(1000)
  const client = await sim.settle(sim.client({ seeds: ['a', 'c'] }))
  await sim.run(3000)
  sim.stall('a', 3_600_000)
  const open = client.call('who', 0, { deadline: 300_000 }).catch(({ outcome }) => outcome)
  await sim.run(20_000)
  t.is(client.node, 'b')
  sim.crash('b')
  await sim.restart('c')
  await sim.run(20_000)
  t.deepEqual([await sim.settle(client.call('who')), await sim.settle(open)], ['c', 'unknown'])
  sim.crash('a')
})
