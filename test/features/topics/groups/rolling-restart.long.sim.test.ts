/** The handover of a group in the quick gate. handover.long.sim.test.ts has the special cases. */

import test from 'ava'
import { scene } from './scene.ts'

const ORDERED = { ms: 10, concurrency: 20, orderBy: 'topic' } as const

test('G11: a rolling restart with 20,000 waiting messages loses, repeats and reorders none', async (t) => {
  const names = ['a', 'b', 'c']
  const { sim, join, publish, runs, faults } = await scene(t, names)
  for (const name of names) await join(name, { ...ORDERED, ms: 100 })
  await publish(20_000, 50)
  for (const name of names) {
    await sim.stop(name)
    await sim.restart(name)
    await join(name, ORDERED)
  }
  t.true(runs.length < 15_000)
  t.deepEqual(await faults(true), {})
})
