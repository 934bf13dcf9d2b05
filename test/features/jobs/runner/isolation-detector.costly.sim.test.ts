/** A runner that reaches the store, but no member (W22). */

import test from 'ava'
import { scene } from './scene.ts'

const HUBS = { nodes: ['w', 'a', 'b'], store: ['a', 'b'] }

for (const hasHandler of [false, true])
  test(`W22: a partitioned runner ${hasHandler ? 'with' : 'without'} a handler is replaced within 15 s`, async (t) => {
    const { sim, jobs, starts, work, runner } = await scene(t, HUBS)
    const name = runner()
    work('w')
    await jobs.add('v', { ms: 25_000, reply: 1 }, { id: 'long', attempts: 1 })
    await sim.runUntil(() => starts.length === 1)
    if (hasHandler) work(name)
    sim.partition(
      [name],
      sim.names.filter((each) => each !== name),
    )
    await sim.run(15_000)
    t.is(runner(), name === 'a' ? 'b' : 'a')
    t.is(await jobs.result('v', 'long'), 1)
  })

test('W22: a runner whose peers all crashed offers its lock once, regains it, and fails the lost attempt', async (t) => {
  const { sim, work, starts, failures, runner } = await scene(t, HUBS)
  const name = runner()
  work('w')
  await sim.settle(sim.node(name).jobs.add('v', { ms: 60_000 }, { attempts: 1 }))
  await sim.runUntil(() => starts.length === 1)
  for (const each of sim.names) if (each !== name) sim.crash(each)
  await sim.runUntil(() => failures.length === 1, 30_000)
  t.is(sim.trace.filter((line) => line.includes('offers its lock')).length, 1)
})

test('W22: the runner of a healthy mesh does not resign because a verb has no worker', async (t) => {
  const { sim, jobs, runner } = await scene(t, HUBS)
  const name = runner()
  await jobs.add('v')
  await sim.run(9000)
  t.is(runner(), name)
})

test('W22: when two of three runner candidates are partitioned off, the third becomes the runner', async (t) => {
  const hubs = ['a', 'b', 'c']
  const { sim, jobs, work, runner } = await scene(t, { nodes: ['w', ...hubs], store: hubs, jobs: hubs })
  const healthy = hubs.findLast((name) => name !== runner())
  work('w')
  await jobs.result('v', (await jobs.add('v', {})).id)
  for (const name of hubs.filter((each) => each !== healthy))
    sim.partition(
      [name],
      sim.names.filter((each) => each !== name),
    )
  await sim.run(15_000)
  t.is(runner(), healthy)
})
