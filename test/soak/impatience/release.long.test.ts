/** The judges of the run `impatience` find the faults of release 0.12. */

import test from 'ava'
import { loadRelease } from '../../support/release.ts'
import { GATE_CELLS } from './gate-cells.ts'
import { play } from './run.ts'

for (const [only, seed] of Object.entries(GATE_CELLS))
  test.serial(
    `the soak run "impatience" detects the bug of release 0.12 in the scenario ${only}`,
    loadRelease('0.12'),
    async (t) => {
      t.not((await play({ seed, only, release: '0.12' })).findings.length, 0)
    },
  )
