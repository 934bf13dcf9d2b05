/** What is published while the last workers of a group drain runs at their successor, or is reported (G11). */

import test from 'ava'
import { seedCount } from '../../../support/long.ts'
import { scene } from './scene.ts'

const DRAIN = { drain: 20_000 }

/** The workers begin to close with a backlog of 30 messages, which takes one of them 3 s. */
async function draining(t, workers = ['a'], options = {}) {
  const all = await scene(t, [...workers, 'next'], options)
  const { sim, join, publish, gaps } = all
  for (const name of workers) await join(name, { ms: 100 * workers.length })
  await publish(30)
  const closed = Promise.all(workers.map((name) => sim.node(name).close(DRAIN)))
  await sim.run(500)
  const reported = () =>
    gaps.flatMap(({ first, last }) => Array.from({ length: last - first + 1 }, (_, index) => first + index))
  return { ...all, closed, reported }
}

const range = (first, last) => Array.from({ length: last - first + 1 }, (_, index) => first + index)

for (const workers of [['a'], ['a', 'b', 'c'], ['a', 'b', 'c', 'd']]) {
  test(`G11: without a successor, the last of ${workers.length} closing workers reports later messages once as a gap`, async (t) => {
    const { sim, publish, values, closed, reported } = await draining(t, workers)
    await publish(10)
    await sim.settle(closed, 5000)
    t.deepEqual(
      values().sort((one, other) => one - other),
      range(1, 30),
    )
    t.deepEqual(reported(), range(31, 40))
  })

  test(`G11: after ${workers.length} worker(s) close, a successor gets all messages, even more than the publisher keeps`, async (t) => {
    const { sim, join, publish, closed, faults } = await draining(t, workers)
    await sim.run(1000)
    await publish(500)
    await join('next')
    await sim.settle(closed)
    t.deepEqual(await faults(), {})
  })
}

test('G11: messages deferred during a drain reach the successor through a replica that closes later', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'b', 'next'])
  await join('a', { ms: 100 })
  await join('b', { ms: 3000 })
  await publish(1)
  await publish(10)
  const first = sim.node('a').close({ drain: 2000 })
  const second = sim.node('b').close(DRAIN)
  await sim.run(500)
  await publish(10)
  await sim.settle(first)
  await join('next')
  await sim.settle(second)
  t.is((await faults()).lost, undefined)
})

test('G13: a draining replica neither acknowledges a message nor counts toward the "until" of publish()', async (t) => {
  const { sim } = await draining(t)
  const publish = (until) => sim.settle(sim.node('shop').publish('orders/0', 0, { until }))
  t.like(await publish('all'), { ok: true, acked: [], behind: [] })
  t.like(await publish(1), { ok: false, acked: [], behind: [] })
  await sim.settle(sim.node('next').subscribe('orders/+', () => {}))
  for (const until of ['all', 'majority', 1])
    t.like(await publish(until), { ok: true, acked: ['next'], behind: [] })
})

test("G13: a draining replica with a blocked event loop does not delay publish() with until: 'all'", async (t) => {
  const { sim } = await draining(t)
  sim.stall('a', 5000)
  const published = sim.node('shop').publish('orders/0', 0, { until: 'all' })
  t.like(await sim.settle(published, 100), { ok: true, acked: [], behind: [] })
})

test("G13: until: 'all' succeeds while a replica starts draining, and acked lists it only for messages it ran", async (t) => {
  const { sim, join, publish, values } = await scene(t, ['a'])
  await join('a', { ms: 10 })
  await publish(30)
  const closed = sim.node('a').close(DRAIN)
  const results = []
  for (let value = 31; value < 130; value += 1, await sim.run(1))
    results.push(
      sim
        .node('shop')
        .publish('orders/0', value, { until: 'all' })
        .then((result) => ({ ...result, value })),
    )
  await sim.settle(closed)
  for (const { ok, acked, value } of await sim.settle(Promise.all(results)))
    t.deepEqual([ok, acked.includes('a')], [true, values().includes(value)])
})

test('G11: a burst of publish() calls neither waits for a draining replica nor prolongs its drain', async (t) => {
  const { sim, closed, gaps } = await draining(t)
  const startedAt = sim.now
  const publish = () => sim.node('shop').publish('orders/0', Buffer.alloc(500_000), { whenSlow: 'wait' })
  for (let count = 0; count < 60; count += 1) t.deepEqual((await sim.settle(publish())).behind, [])
  await sim.settle(closed)
  t.true(sim.now - startedAt < 4000)
  t.is(Math.max(...gaps.map(({ last }) => last)), 90)
})

test("G11: messages that the last worker's handlers publish to their own group still run during its drain", async (t) => {
  const { sim, join, publish, values, gaps } = await scene(t, ['a'])
  const node = sim.node('a')
  await join('a', { ms: 100, handle: (value) => value < 10 && node.publish('orders/0', value + 1) })
  await publish(1)
  await sim.stop('a', DRAIN)
  t.deepEqual({ values: values(), gaps }, { values: range(1, 10), gaps: [] })
})

test("G11: a message in flight when a group's last replica closes is reported as a gap", async (t) => {
  let reportedCount = 0
  for (let seed = 1; seed <= seedCount(10); seed += 1) {
    const { sim, join, values, gaps } = await scene(t, ['a'], { seed })
    await join('a')
    const shop = sim.node('shop')
    const closed = sim.node('a').close(DRAIN)
    const acked = []
    let count = 0
    for (; !sim.trace.some((line) => line.includes('has no worker')); await sim.run(seed)) {
      const value = ++count
      void shop.publish('orders/0', value, { until: 1 }).then(({ ok }) => ok && acked.push(value))
    }
    await sim.settle(closed)
    const reported = gaps.flatMap(({ first, last }) => range(first, last))
    reportedCount += reported.length
    t.deepEqual([...values(), ...reported].slice(0, count - 1), range(1, count - 1))
    t.deepEqual(
      acked.filter((value) => !values().includes(value)),
      [],
    )
  }
  t.true(reportedCount > 0, 'some messages were on their way')
})

test('G11: two workers that close together lose and repeat no message, even with long network delays', async (t) => {
  for (let seed = 1; seed <= seedCount(12); seed += 1) {
    const { sim, join, publish, faults } = await scene(t, ['a', 'b'], { seed })
    for (const name of ['a', 'b']) await join(name, { ms: 20 })
    await sim.run(1000)
    await publish(20)
    sim.setFaults({ delayMs: [1, 200] })
    await sim.settle(Promise.all(['a', 'b'].map((name) => sim.node(name).close(DRAIN))))
    t.deepEqual(await faults(), {}, `seed ${seed}`)
  }
})

test('G11: a keepFor() node that closes before it has contacted its group reports no message loss', async (t) => {
  for (let ms = 45; ms <= 69; ms += 3) {
    const { sim, join, publish, faults } = await scene(t, ['a', 'k'], { network: { delayMs: [10, 10] } })
    await join('a')
    await sim.stop('k')
    await publish(3)
    await sim.restart('k')
    sim.node('k').keepFor('orders/+', { group: 'mail' })
    sim.after(ms, () => void sim.node('k').close())
    for (let count = 0; count < 30; count += 1) await publish(1).then(() => sim.run(4))
    t.deepEqual([await faults(), sim.trace.filter((line) => line.includes('may be missing'))], [{}, []])
  }
})

test('G11: a worker that closes while it dials a stalled group leader reports no message loss', async (t) => {
  for (let ms = 45; ms <= 120; ms += 5) {
    const options = { seeds: ['shop'], network: { delayMs: [10, 10] } }
    const { sim, join, publish, faults, gaps } = await scene(t, ['a', 'b'], options)
    await sim.stop('b')
    await join('a')
    await publish(3)
    await sim.run(1000)
    sim.stall('a', 3000)
    await sim.restart('b')
    const worker = { group: 'mail', onGap: (gap) => gaps.push(gap) }
    sim
      .node('b')
      .subscribe('orders/+', () => {}, worker)
      .catch(() => {})
    sim.after(ms, () => void sim.node('b').close(DRAIN))
    for (let count = 0; count < 40; count += 1) await publish(1).then(() => sim.run(4))
    t.deepEqual(await faults(), {}, `after ${ms} ms`)
  }
})

test('G3: a new node does not become a second leader while the leader stalls again after the handshake', async (t) => {
  const { sim, join, publish, values } = await scene(t, ['a', 'b'], { network: { delayMs: [5, 5] } })
  await sim.stop('b')
  await join('a', { orderBy: 'topic', ms: 100 })
  await publish(20)
  sim.stall('a', 4000)
  sim.after(0, () => sim.after(1, () => sim.stall('a', 4000), 'a'), 'a')
  await sim.restart('b')
  await sim.run(1000)
  sim.after(4000, () => void sim.node('shop').publish('orders/0', 21))
  await join('b', { orderBy: 'topic' })
  await sim.runUntil(() => values().length >= 21)
  t.deepEqual(values(), range(1, 21))
})
