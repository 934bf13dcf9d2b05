/** The proof of jobs in the simulator, and the planted faults that show that it can fail. */

import test from 'ava'
import { longTest, seedCount } from '../../support/long.ts'
import { causeOf } from './causes.ts'
import { PLANTS } from './plants.ts'
import { proveSimulated, shortfallsOf } from './simulated.ts'

test.serial('jobs keep their promise under faults and restarts', async (t) => {
  const verdict = await proveSimulated(Array.from({ length: seedCount(10) }, (_, index) => index + 1))
  t.deepEqual([verdict.findings, shortfallsOf(verdict)], [[], []])
})

for (const [name, plant] of Object.entries(PLANTS))
  longTest(`the proof of jobs reports "${plant.finds}" for ${name}`, async (t) => {
    // A seed may lack the fault that shows it, such as a new runner.
    let isFound = false
    for (let seed = 0; seed < 10 && !isFound; seed += 1)
      isFound = (await proveSimulated([seed], plant)).findings.some(({ kind }) => kind === plant.finds)
    t.true(isFound)
  })

test('seeds whose faults meet no running job prove nothing', (t) => {
  const shortfalls = shortfallsOf({ findings: [], counts: { seeds: 200, 'confirmed jobs': 9000 } })
  t.true(shortfalls.includes('0 of 6 running jobs at a crash of their runner'))
})

test('a stop of the last candidate explains a rerun only with an outage and its warning', (t) => {
  const run = { worker: 'a', from: 0, to: 20_000 }
  const outage = { kind: 'outage', victims: [], from: 1000, to: 15_000 }
  const stop = { kind: 'stop', victims: ['a'], from: 2000, to: 45_000 }
  const warned = { ...stop, isWarnedLastStop: true }
  const hasCause = (faults) => causeOf({ options: {} }, run, 60_000, faults) !== undefined
  t.deepEqual([[outage, warned], [outage, stop], [warned]].map(hasCause), [true, false, false])
})
