/**
 * Every workload reaches its goals in the simulator.
 */

import test from 'ava'
import { WORKLOADS } from './list.ts'
import { play, shortfalls } from './run.ts'

for (const { name, seeds = 1 } of WORKLOADS.filter(({ seeds }) => seeds !== 0))
  test(`the simulated workload ${name} completes its minimum of work and violates no invariant`, async (t) => {
    for (let seed = 0; seed < seeds; seed += 1) {
      const { findings, counts } = await play({ seed, part: '', only: name })
      const replay = `npm run soak -- workloads --only ${name} --seed ${seed} --trace`
      t.deepEqual([...findings, ...shortfalls({ ...counts, seeds: 1 })], [], replay)
    }
  })
