/**
 * Each scenario with five seeds, and the seeds that once found a fault. `npm run soak` plays hundreds.
 */

import test from 'ava'
import { IS_QUICK, longTest } from '../../support/long.ts'
import { describeVerdict, runScenario, SCENARIOS, type ScenarioName } from './scenarios.ts'

const SEEDS = [0, 1, 2, 3, 4]

const FORMER: Partial<Record<ScenarioName, readonly number[]>> = {
  // A late Hello took the session of a newer connection, whose proof was then one for another connection.
  // The judge took the question about a closing node for a leak (2239).
  guarded: [313, 2239],
  // A cut request ran, and was told NOT_SENT when its second, whole copy expired in the queue.
  narrow: [3873],
}

for (const scenario of Object.keys(SCENARIOS) as ScenarioName[]) {
  const declare = scenario === 'trouble' ? test.serial : longTest
  declare(`simulated nodes violate no invariant in the fault scenario "${scenario}"`, async (t) => {
    for (const seed of IS_QUICK ? [0] : [...SEEDS, ...(FORMER[scenario] ?? [])]) {
      const verdict = await runScenario(scenario, seed)
      t.deepEqual(verdict.faults, [], describeVerdict(verdict))
      t.true(verdict.operations > 100, 'with fewer operations it would prove nothing')
    }
  })
}
