/** A replica whose event loop is blocked still has the backlog, so the backlog is not lost yet (G6). */

import test from 'ava'
import { awaitsMetadata } from '../../../../src/features/topics/groups/participants.ts'
import { scene } from './scene.ts'

/** The only replica, "a", blocks with a backlog of 20 messages. */
async function blocked(t, ms, options = {}) {
  const all = await scene(t, ['a', 'b', 'c'], options)
  const { sim, join, publish, gaps } = all
  await join('a', { ms: 100 })
  await publish(20)
  await sim.run(150)
  sim.stall('a', ms)
  const reports = () => [
    ...gaps.map(({ reason }) => reason),
    ...sim.trace.filter((line) => /log warn.*All replicas/.test(line)).map(() => 'warning'),
  ]
  return { ...all, reports }
}

async function restartAndJoin({ sim, join }) {
  sim.crash('b')
  await sim.restart('b')
  await join('b')
}

const WORKERS = {
  'a member': { start: ({ join }) => join('b') },
  'a client': { start: async ({ sim, join }) => join(await sim.client({ seeds: ['b'] })) },
  'a new process with a peers file': { start: restartAndJoin },
  'a new process with a seed': { start: restartAndJoin, options: { seeds: ['shop'] } },
}

for (const [worker, { start, options }] of Object.entries(WORKERS))
  for (const afterMs of [1000, 12_000]) {
    const title = `G6: ${worker} that joins ${afterMs} ms after the only replica blocked`

    test(`${title} handles new messages meanwhile, and gets no gap`, async (t) => {
      const all = await blocked(t, 45_000, options)
      const { sim, publish, values, reports } = all
      await sim.run(afterMs)
      await start(all)
      await publish(1)
      await sim.run(12_000)
      t.true(values().includes(21))
      t.false(values().includes(20))
      await sim.run(90_000)
      t.is(new Set(values()).size, 21)
      await sim.stop('a')
      await sim.run(15_000)
      t.deepEqual(reports(), [])
    })

    test(`${title} gets a "group-lost" gap once the replica is killed`, async (t) => {
      const all = await blocked(t, 300_000, options)
      const { sim, reports } = all
      await sim.run(afterMs)
      await start(all)
      await sim.run(12_000)
      t.deepEqual(reports(), [])
      sim.crash('a')
      await sim.run(15_000)
      t.deepEqual(reports(), ['group-lost'])
    })
  }

test('G6: a replica that stays hung for a minute causes a "group-lost" gap', async (t) => {
  const { sim, join, reports } = await blocked(t, 100_000)
  await join('b')
  await sim.run(55_000)
  t.deepEqual(reports(), [])
  await sim.run(10_000)
  t.deepEqual(reports(), ['group-lost'])
})

for (const order of [
  ['a', 'b'],
  ['b', 'a'],
])
  test(`G6: "group-lost" is reported once if the next leader crashes ${order[0] === 'a' ? 'after' : 'before'} the hung replica`, async (t) => {
    const { sim, join, reports } = await blocked(t, 300_000)
    for (const name of ['b', 'c']) await join(name)
    for (const name of order) {
      await sim.run(15_000)
      sim.crash(name)
    }
    await sim.run(90_000)
    t.deepEqual(reports(), ['group-lost'])
  })

for (const isKilled of [false, true])
  test(`G21: a node that missed an election ${isKilled ? 'warns when the hung replica is killed' : 'does not warn of a hung replica'}`, async (t) => {
    const all = await blocked(t, 60_000)
    const { sim, reports } = all
    sim.crash('c')
    await sim.run(12_000)
    sim.stall('shop', 15_000)
    await restartAndJoin(all)
    await sim.run(25_000)
    t.deepEqual(reports(), [])
    if (isKilled) sim.crash('a')
    await sim.run(90_000)
    t.deepEqual(reports(), isKilled ? ['warning'] : [])
  })

const warnersOf = (sim) => sim.trace.flatMap((line) => /(\S+) +log warn.*All replicas/.exec(line)?.[1] ?? [])

for (const end of ['stop', 'crash'])
  for (const isKilled of [false, true])
    test(`G21: after a ${end} of the next leader, the publisher ${isKilled ? 'warns of a lost backlog' : 'does not warn'} if the hung replica ${isKilled ? 'is killed' : 'resumes'}`, async (t) => {
      const { sim, join } = await blocked(t, 40_000)
      await join('b')
      await sim.run(5000)
      await sim[end]('b')
      await sim.run(5000)
      // A node that closes cannot know whether the replica will resume.
      const early = end === 'stop' ? ['b'] : []
      t.deepEqual(warnersOf(sim), early)
      if (isKilled) sim.crash('a')
      await sim.run(90_000)
      for (const name of ['c', 'shop']) await sim.stop(name)
      t.deepEqual(warnersOf(sim), isKilled ? [...early, 'shop'] : early)
    })

test('G21: a leader that never reached the hung replica warns of a possible backlog loss when it closes', async (t) => {
  const all = await blocked(t, 300_000)
  await all.sim.run(12_000)
  await restartAndJoin(all)
  await all.sim.run(15_000)
  await all.sim.stop('b')
  t.deepEqual(warnersOf(all.sim), ['b'])
  all.sim.crash('a')
})

test('G6: awaitsMetadata() treats an unresponsive address as a possible replica only in a secure mesh', (t) => {
  const listed = (text) => ({ peers: () => [{ state: 'suspect', problem: { text } }], introduced: () => [] })
  const card = { announced: { 'zmqnet.groups': [] } }
  const introduced = (problem) => ({ peers: () => [], introduced: () => [{ card, problem }] })
  for (const hostOf of [listed, introduced]) {
    const awaits = (problem, all) => awaitsMetadata({ ...hostOf(problem), certificates: () => all })
    t.deepEqual(
      [awaits('no answer', [{}]), awaits('refused', [{}]), awaits('no answer', [])],
      [true, false, false],
    )
  }
})

test('G21: a publisher that never reached the stalled worker logs no "no worker" warning when a keeper leaves', async (t) => {
  const { sim, publish, values } = await blocked(t, 20_000)
  sim.crash('shop')
  await sim.restart('shop')
  sim.node('b').keepFor('orders/+', { group: 'mail' })
  await sim.run(1000)
  await sim.stop('b', { drain: 0 })
  await sim.run(500)
  await publish(1)
  await sim.run(30_000)
  t.true(values().includes(21))
  t.false(sim.trace.some((line) => line.includes('has no worker')))
})
