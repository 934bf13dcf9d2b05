/** One seed of each kind of slowness, and the locks of a slow store. */

import test from 'ava'
import { holder, scene } from '../../features/store/simulated/scene.ts'
import { withSeed } from '../subject.ts'
import { FAULTS, failBesideBusy } from './busy-observer.ts'
import { play, SCENARIOS } from './run.ts'
import { SlowDisk } from './slow-disk.ts'

for (const only of Object.keys(SCENARIOS))
  test(`the slowness scenario ${only} loses no work without reporting it`, async (t) => {
    t.deepEqual((await play({ seed: 2, only })).findings, [])
  })

for (const role of ['client', 'member'])
  for (const fault of Object.keys(FAULTS))
    test(`L10: a ${role} with event loop turns of 1 s detects a ${fault} peer within 25 s`, async (t) => {
      const { findings } = await withSeed(1, (run) => failBesideBusy(run, { role, fault, turnsMs: [1000] }))
      t.deepEqual(findings, [])
    })

for (const when of ['before', 'after'])
  test(`P5: a lock acquired ${when} store commits slow down to 2.3 s is still held after 90 s`, async (t) => {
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

test('a crashed job runner is replaced within the default lock ttl once a slow disk has recovered', async (t) => {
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
