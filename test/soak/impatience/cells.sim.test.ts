/** A few cells of the run `impatience`. */

import test from 'ava'
import { longTest } from '../../support/long.ts'
import { GATE_CELLS } from './gate-cells.ts'
import { play } from './run.ts'

for (const [only, seed] of Object.entries(GATE_CELLS))
  test.serial(`L30, V7: short deadlines do no worse than the defaults in the scenario ${only}`, async (t) => {
    t.deepEqual((await play({ seed, only })).findings, [])
  })

for (const caller of ['member', 'client', 'secure-member'])
  for (const fault of ['slow-handler', 'blocked-worker', 'blocked-caller'])
    longTest(
      `L30: a ${caller}'s calls with short deadlines do not reset a 600 ms link (fault: ${fault})`,
      async (t) => {
        for (const pace of ['rare', 'steady'])
          for (const patience of ['deadline-1000', 'signal-500']) {
            const only = `${caller}/${fault}/far/${pace}/${patience}`
            t.deepEqual((await play({ seed: 1, only })).findings, [])
          }
      },
    )
