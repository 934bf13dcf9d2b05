/** One seed of each kind of slowness, and the locks of a slow store. */

import test from 'ava'
import { holder, scene } from '../../features/store/simulated/scene.ts'
import { withSeed } from '../subject.ts'
import { FAULTS, failBesideBusy } from './busy-observer.ts'
import { play, SCENARIOS } from './run.ts'
import { SlowDisk } from './slow-disk.ts'

for (const only of Object.keys(SCENARIOS))
  test(`the scenario ${only} loses no work in silence`, async (t) => {
    t.deepEqual((await play({ seed: 2, only })).findings, [])
  })

for (const role of ['client', 'member'])
  for (const fault of Object.keys(FAULTS))
    test(`L10: a ${role} with turns of 1 s notices within 25 s that a peer is ${fault}`, async (t) => {
      const { findings } = await withSeed(1, (run) => failBesideBusy(run, { role, fault, turnsMs: [1000] }))
      t.deepEqual(findings, [])
    })

for (const when of ['before', 'after'])
  test(`P5: a lock that is taken ${when} commits slow down to 2.3 s holds`, async (t) => {
    const disk = new SlowDisk()
    const { sim, storeOf } = await scene(t, { wrapStore: disk.wrap })
    Object.assign(disk, { sim, syncMs: when === 'after' ? 2300 : 0 })
    const held = holder(sim, storeOf('c'), 'backup')
    await sim.run(100)
    disk.syncMs = 2300
    await sim.run(90_000)
    t.true(held.lock?.held, held.error?.message)
    disk.syncMs = 0
  })

test('a crashed runner is replaced within the default ttl once the disk has recovered', async (t) => {
  const disk = new SlowDisk()
  const { sim } = await scene(t, {
    nodes: ['a', 'b', 'c'],
    store: ['c'],
    jobs: ['a', 'b'],
    wrapStore: disk.wrap,
  })
  const runners = []
  const add = () => sim.node('c').jobs.add('mail')
  await sim.settle(Promise.all(Array.from({ length: 60 }, add)))
  Object.assign(disk, { sim, syncMs: 3000 })
  sim.node('c').handle('mail', (_, { from }) => void runners.push(from), { concurrency: 1 })
  await sim.runUntil(() => runners.length >= 20, 200_000)
  disk.syncMs = 0
  await sim.run(30_000)
  await sim.settle(add())
  await sim.runUntil(() => runners.length === 61, 1000)
  sim.crash(runners.at(-1))
  await sim.settle(add())
  await sim.run(11_500)
  t.is(runners.length, 62)
})
