/**
 * Every workload reaches its goals in the simulator.
 */

import test from 'ava'
import { forEachSeed } from '../../src/sim/index.ts'
import { WORKLOADS } from './list.ts'
import { runSimulated } from './simulated.ts'

for (const workload of WORKLOADS.filter(({ seeds }) => seeds !== 0)) {
  const { name, seeds: count = 1 } = workload
  test(`the workload ${name} gets its work done`, async (t) => {
    await forEachSeed(
      { count, traceLines: 0, command: `npm run workloads -- ${name} --sim` },
      async (run) => {
        const missed = (await runSimulated(workload, run)).filter(({ isMet }) => !isMet)
        if (missed.length > 0)
          throw new Error(missed.map(({ what, value, goal }) => `${what}: ${value}, not ${goal}`).join('; '))
      },
    )
    t.pass()
  })
}
