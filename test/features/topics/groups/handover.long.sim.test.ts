/**
 * What becomes of the backlog of a group when its members, keepers and clients come and go. In the simulator.
 */

import test from 'ava'
import { scene } from './scene.ts'

const ORDERED = { ms: 10, concurrency: 20, orderBy: 'topic' } as const
const reasons = (gaps) => [...new Set(gaps.map(({ reason }) => reason))]

test("G11: a group's only worker hands its backlog over to a successor that has just joined", async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'b'])
  await join('a', { ...ORDERED, ms: 500 })
  await publish(12_000, 50)
  await join('b', ORDERED)
  await sim.stop('a')
  t.deepEqual(await faults(true), {})
})

test('G11: closing a group subscription leaves its backlog to the other workers', async (t) => {
  const { join, publish, faults } = await scene(t, ['a', 'b'])
  const first = await join('a', ORDERED)
  await publish(2000, 10)
  await join('b', ORDERED)
  first.close()
  t.deepEqual(await faults(true), {})
})

test('G11: a replica that closes while an older node displaces it still finishes its running handler', async (t) => {
  for (let afterMs = 0; afterMs < 12; afterMs += 1) {
    const clocks = { d: { wallAheadMs: -60_000 } }
    const { sim, join, publish, faults } = await scene(t, ['a', 'b', 'c', 'd'], { clocks, seeds: ['shop'] })
    for (const name of ['a', 'b', 'c']) await join(name, { ms: 800 })
    await sim.stop('d')
    await publish(3)
    await sim.run(300)
    await sim.restart('d')
    sim.node('d').keepFor('orders/+', { group: 'mail' })
    await sim.runUntil(() =>
      sim
        .node('c')
        .peers()
        .some(({ name, state }) => name === 'd' && state === 'alive'),
    )
    await sim.run(afterMs)
    await sim.stop('c')
    t.deepEqual(await faults(), {})
  }
})

for (const [role, only] of [
  ['leader', 'k'],
  ['follower', 'l'],
]) {
  // 12,000 messages are more than a holder reads ahead.
  for (const count of [3, 12_000]) {
    test(`G11: a closing ${role} hands over ${count} messages whose publisher reached no other replica`, async (t) => {
      const { sim, join, publish, faults } = await scene(t, ['k', 'l', 'a'])
      for (const name of ['k', 'l']) {
        sim.node(name).keepFor('orders/+', { group: 'mail' })
        await sim.run(500)
      }
      sim.partition(['shop'], [only === 'k' ? 'l' : 'k'])
      await publish(count, 50)
      await sim.settle(sim.node('shop').close({ drain: 300 }))
      await sim.stop(only)
      await join('a', { ...ORDERED, ms: 0 })
      t.deepEqual(await faults(true), {})
    })
  }
}

test('G11: the messages of a replica that closes before its initial sync do not overtake earlier ones', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'k'])
  await join('a', ORDERED)
  await sim.run(500)
  sim.partition(['shop'], ['a'])
  await publish(5)
  await sim.run(50)
  sim.node('k').keepFor('orders/+', { group: 'mail' })
  await sim.run(50)
  await publish(5)
  await sim.run(50)
  sim.after(100, () => sim.heal())
  await sim.stop('k')
  t.deepEqual(await faults(true), {})
})

test('G11: the last worker runs the backlog until its drain ends, and reports the rest as a "closed" gap', async (t) => {
  const { sim, join, publish, runs, gaps } = await scene(t, ['a'])
  await join('a', { ms: 100 })
  await publish(30)
  await sim.stop('a', { drain: 1000 })
  t.true(runs.length >= 9)
  t.is(gaps.length, 1)
  t.like(gaps[0], { reason: 'closed', last: 30 })
  t.true(gaps[0].first <= runs.length + 1)
})

test("G11: workers that all close at once finish the group's backlog together, even on slow links", async (t) => {
  const names = ['a', 'b', 'c', 'd', 'e']
  for (const delayMs of [undefined, [100, 200]]) {
    const { sim, join, publish, faults } = await scene(t, names)
    for (const name of names) await join(name, { ms: 20 })
    await publish(100)
    if (delayMs !== undefined) sim.setFaults({ delayMs })
    const options = delayMs && { drain: 20_000 }
    await sim.settle(Promise.all(names.map((name) => sim.node(name).close(options))))
    t.deepEqual(await faults(), {})
  }
})

test('G2: keepFor() holds the backlog of a group without workers, and does not slow the publisher', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['k', 'a'])
  sim.node('k').keepFor('orders/+', { group: 'mail' })
  await sim.run(500)
  const before = sim.now
  await publish(30_000, 50)
  t.true(sim.now - before < 5000)
  await join('a', { ...ORDERED, ms: 0, concurrency: 100 })
  t.deepEqual(await faults(true), {})
})

for (const role of ['keeper', 'member']) {
  test(`G11: a successor that joins during the drain of the group's last ${role} gets all messages`, async (t) => {
    const { sim, join, publish, faults } = await scene(t, ['a', 'b'])
    if (role === 'keeper') sim.node('a').keepFor('orders/+', { group: 'mail' })
    else await join('a', { ms: 50 })
    await sim.run(500)
    await publish(100)
    const closed = sim.node('a').close()
    await sim.run(200)
    await publish(10)
    await join('b')
    await sim.settle(closed)
    t.deepEqual(await faults(), {})
  })
}

test('G11: a closing leader hands over its whole backlog even if the publisher stalls beyond the drain', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'b'])
  await join('a', { ms: 50 })
  await publish(100)
  await sim.run(100)
  sim.stall('shop', 3500)
  await join('b')
  await sim.stop('a')
  t.deepEqual(await faults(), {})
})

test('G2: messages beyond the buffer limit of a keepFor() node are reported as a "slow" gap', async (t) => {
  const { sim, join, runs, gaps } = await scene(t, ['k', 'a'])
  sim.node('k').keepFor('orders/+', { group: 'mail' })
  await sim.run(500)
  const large = Buffer.alloc(1024 * 1024)
  for (let count = 0; count < 50; count += 1) {
    await sim.settle(sim.node('shop').publish('orders/1', large))
    await sim.run(20)
  }
  await join('a')
  await sim.run(20_000)
  t.deepEqual(reasons(gaps), ['slow'])
  t.is(runs.length + gaps.reduce((sum, { first, last }) => sum + last - first + 1, 0), 50)
})

test("G5: a group's backlog survives when each of its original workers crashes and restarts in turn", async (t) => {
  const names = ['a', 'b', 'c']
  const { sim, join, publish, gaps, faults } = await scene(t, names)
  for (const name of names) await join(name, { ms: 20 })
  await publish(1500)
  await sim.run(500)
  for (const name of names) {
    sim.crash(name)
    await sim.restart(name)
    await join(name, { ms: 20 })
    await sim.run(1000)
  }
  const { twice = 0, ...others } = await faults()
  t.deepEqual([others, gaps], [{}, []])
  t.true(twice <= 12)
})

test('G6: when all replicas crash at once, a remaining worker gets a "group-lost" gap', async (t) => {
  const names = ['a', 'b', 'c', 'd']
  const { sim, join, publish, gaps } = await scene(t, names)
  for (const name of names) await join(name, { ms: 20 })
  await publish(500)
  for (const name of names.slice(0, 3)) sim.crash(name)
  await sim.run(3000)
  t.deepEqual(reasons(gaps), ['group-lost'])
})

test("G3: a partition between a group's two oldest workers does not produce two leaders", async (t) => {
  const names = ['a', 'b', 'c']
  const { sim, join, publish, faults } = await scene(t, names)
  for (const name of names) await join(name, { ms: 20 })
  await publish(600)
  sim.partition(['a'], ['b'])
  await sim.run(5000)
  sim.heal()
  await sim.run(5000)
  const { twice = 0, ...others } = await faults()
  t.deepEqual(others, {})
  t.true(twice <= 2)
})

test('G5: a follower forwards messages to a group leader that is partitioned from the publisher', async (t) => {
  const { sim, join, publish, runs } = await scene(t, ['a', 'b'])
  for (const name of ['a', 'b']) await join(name)
  await sim.run(1000)
  sim.partition(['a'], ['shop'])
  await publish(100)
  await sim.run(5000)
  t.is(runs.length, 100)
})

for (const secure of [false, true]) {
  test(`G10: client workers lose no message in a rolling restart of their nodes${secure ? ', securely' : ''}`, async (t) => {
    const names = ['a', 'b']
    const { sim, join, publish, faults } = await scene(t, names, { secure })
    for (const name of names) await join(await sim.client({ seeds: [name] }), { ...ORDERED, ms: 200 })
    await publish(1500, 30)
    for (const name of [...names, ...names]) {
      await sim.stop(name)
      await sim.restart(name)
      await publish(100, 30)
      await sim.run(1000)
    }
    t.deepEqual(await faults(true), {})
  })
}

test('G10: a new leader uses the newest state of a client worker that has moved between two nodes', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'b', 'c'])
  sim.node('a').keepFor('orders/+', { group: 'mail' })
  await sim.run(500)
  await join('b', { ms: 2000 })
  await publish(1)
  sim.node('c').keepFor('orders/+', { group: 'mail' })
  await join(await sim.client({ seeds: ['b'] }), { ms: 1500, concurrency: 2 })
  const closed = sim.node('b').close({ drain: 5000 })
  await sim.run(500)
  await publish(1)
  await sim.run(100)
  await join('c')
  await sim.stop('a')
  await sim.settle(closed)
  t.deepEqual(await faults(), {})
})

test("G10: the backlog follows a group's only worker, a client, when it fails over from a closing node", async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a'])
  await join(await sim.client({ seeds: ['a'] }), ORDERED)
  await publish(1000, 3)
  await sim.stop('a')
  t.deepEqual(await faults(true), {})
})

test("G10: a node keeps a group's backlog after one client worker closes, until the next one joins", async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'b'])
  const first = await sim.client({ seeds: ['a'] })
  await join(first, ORDERED)
  await publish(300, 3)
  await sim.settle(first.close())
  await publish(100, 3)
  await sim.run(30_000)
  await join(await sim.client({ seeds: ['b'] }), ORDERED)
  t.deepEqual(await faults(true), {})
})

test('G6: a client worker gets a "group-lost" gap when its node crashes with the backlog', async (t) => {
  const { sim, join, publish, gaps } = await scene(t, ['a'])
  await join(await sim.client({ seeds: ['a'] }), { ms: 100 })
  await publish(100)
  sim.crash('a')
  await sim.run(5000)
  t.deepEqual(reasons(gaps), ['group-lost'])
})

test('G11: a replica that joined at the same time as its leader closes without delay', async (t) => {
  const { sim } = await scene(t, ['a', 'b'], { network: { delayMs: [5, 5] } })
  const join = (name) => sim.node(name).subscribe('orders/+', () => {}, { group: 'mail' })
  await sim.settle(Promise.all(['a', 'b'].map(join)))
  await sim.run(1000)
  await t.notThrowsAsync(sim.settle(sim.node('b').close({ drain: 5000 }), 500))
})

test('G10: a closing leader waits for the client worker of another node that is also closing', async (t) => {
  for (const delay of [2, 5, 10]) {
    const { sim, join, publish, faults } = await scene(t, ['a', 'b'], { network: { delayMs: [1, delay] } })
    await join('a')
    await join(await sim.client({ seeds: ['b'] }))
    await sim.run(1000)
    const closed = ['a', 'b'].map((name) => sim.node(name).close())
    for (let count = 0; count < 20; count += 1) {
      await publish(1)
      await sim.run(delay)
    }
    await sim.settle(Promise.all(closed))
    t.deepEqual(await faults(), {})
  }
})

for (const [who, unmet] of [
  ['no replica', ['a', 'b', 'c']],
  ['only the successors', ['a']],
] as const) {
  test(`G12: the first messages of a publisher that has reached ${who} survive two handovers`, async (t) => {
    const { sim, join, publish, faults } = await scene(t, ['s', 'a', 'b', 'c'], { seeds: ['s'] })
    await sim.stop('shop')
    await sim.run(200)
    sim.partition(['shop'], unmet)
    await sim.restart('shop')
    await sim.settle(sim.node('shop').publish('orders/0', 'before the group'))
    await sim.run(200)
    await join('a', ORDERED)
    await sim.run(200)
    for (const [leader, heir] of ['ab', 'bc']) {
      await publish(6, 3)
      await sim.run(200)
      await join(heir, ORDERED)
      await publish(2, 2)
      await sim.stop(leader)
    }
    sim.heal()
    t.deepEqual(await faults(true), {})
  })
}

for (const end of ['closes', 'crashes']) {
  test(`G11: a closing leader whose successor ${end} during the handover waits for the next successor`, async (t) => {
    const { sim, join, publish, faults } = await scene(t, ['a', 'b', 'c'], { network: { delayMs: [5, 5] } })
    const keep = (name) => sim.node(name).keepFor('orders/+', { group: 'mail' })
    for (const name of ['a', 'b']) {
      keep(name)
      await sim.run(500)
    }
    sim.partition(['shop'], ['b', 'c'])
    await publish(5)
    await sim.stop('shop')
    await sim.run(70_000)
    sim.after(100, () => keep('c'))
    sim.after(120, () => sim.node('a').close())
    sim.after(120, () => (end === 'closes' ? sim.node('b').close() : sim.crash('b')))
    await sim.run(1000)
    await join('c')
    t.deepEqual(await faults(), {})
  })
}

test("G12: a leader that recovers the backlog from replicas also gets a partitioned publisher's early messages", async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['s', 'a', 'b', 'c'], { seeds: ['s'] })
  await join('a', ORDERED)
  for (const name of ['shop', 'b']) await sim.stop(name)
  await sim.run(200)
  sim.partition(['shop'], ['a', 'b', 'c'])
  await sim.restart('shop')
  await publish(3)
  await sim.run(200)
  sim.partition(['b'], ['s', 'a', 'c'])
  await sim.restart('b')
  sim.node('b').keepFor('orders/+', { group: 'mail' })
  await sim.run(200)
  await join('c', ORDERED)
  await sim.stop('a')
  sim.unite(['b'], ['s', 'c'])
  await sim.run(8000)
  await publish(3)
  sim.heal()
  t.deepEqual(await faults(true), {})
})

for (const hubs of [['a'], ['a', 'b']]) {
  test(`G10: client workers finish the backlog while all ${hubs.length} node(s) close and refuse new group messages`, async (t) => {
    const { sim, join, publish, values, gaps } = await scene(t, hubs)
    for (const hub of hubs) await join(await sim.client({ seeds: [hub] }), { ms: 50 })
    const shop = await sim.client({ seeds: [hubs.at(-1)] })
    await sim.run(1000)
    await publish(40)
    await sim.stop('shop')
    const closed = Promise.all(hubs.map((hub) => sim.node(hub).close({ drain: 10_000 })))
    await sim.run(200)
    const [other, late] = ['news', 'orders/1'].map((topic) => shop.publish(topic, 0).catch((error) => error))
    await sim.settle(closed, 5000)
    t.deepEqual([values().length, new Set(values()).size, gaps], [40, 40, []])
    t.like(await sim.settle(Promise.all([other, late])), [{ ok: true }, { safeToRetry: true }])
  })
}

test("G10: a client worker that cannot fail over finishes its closing node's backlog, though another node stays", async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a'])
  await join(await sim.client('a'), { ms: 50 })
  await publish(20)
  await sim.settle(sim.node('a').close({ drain: 3000 }))
  t.deepEqual(await faults(), {})
})

test('G11: when all replicas close with drain: 0, a warning gives the number of messages cut off', async (t) => {
  const { sim, join, publish } = await scene(t, ['a', 'b'])
  for (const name of ['a', 'b']) await join(name, { ms: 60_000 })
  await publish(5)
  await sim.run(1000)
  await sim.settle(Promise.all(['a', 'b'].map((name) => sim.node(name).close({ drain: 0 }))))
  t.regex(sim.trace.join(), /Messages of groups that still waited for their handover .* cut off: 5/)
})

test('G10: the last replica keeps the backlog after its own worker closes, while a client fails over to it', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['a', 'b'])
  const own = await join('a', { ms: 20 })
  const client = await sim.client({ seeds: ['b'] })
  await join(client, { ms: 20 })
  await publish(100)
  for (const to of ['a', 'shop']) sim.setFaults({ delayMs: [200, 200] }, { from: 'client-1', to })
  await sim.stop('b')
  own.close()
  t.deepEqual(await faults(), {})
})
