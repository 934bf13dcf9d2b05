/**
 * The promise of topics in the simulator, with loss, partitions, crashes and processes that stand still.
 */

import test from 'ava'
import type { Node } from '../../../src/index.ts'
import { forEachSeed } from '../../../src/sim/index.ts'
import { longTest, seedCount } from '../../support/long.ts'
import { playScene } from '../simulator-of.ts'
import { plain, play, type Scenario, type Tested } from './promise.ts'
import { playRetained } from './retained.ts'
import { SCENARIOS } from './run.ts'

const SEEDS = seedCount(5)

/** The first fault of each seed that broke the promise. */
async function failures(scenario: Scenario, attach: (node: Node) => Tested, count = SEEDS) {
  const faults: string[] = []
  await forEachSeed({ from: 1, count }, async (run) => {
    const [fault] = await play(run, scenario, attach)
    if (fault !== undefined) faults.push(`seed ${run.seed}: ${fault}`)
  })
  return faults
}

for (const [title, scenario] of Object.entries(SCENARIOS)) {
  const declare = scenario.hasCrash ? test : longTest
  declare(`T2, T3: each message arrives or is reported as a gap if a node subscribes ${title}`, async (t) => {
    t.deepEqual(await failures(scenario, (node) => node), [])
  })
}

longTest('50 subscribers that join at once each receive every message', async (t) => {
  t.deepEqual(
    await failures(
      { keep: 1000, late: 50, calmAtMs: 5000, isWhole: true },
      (node) => node,
      Math.ceil(SEEDS / 5),
    ),
    [],
  )
})

longTest('the topic checker fails each scenario if messages are sent without recovery', async (t) => {
  for (const [title, scenario] of Object.entries(SCENARIOS))
    t.is((await failures(scenario, plain, 1)).length, 1, title)
})

test('T27: each node reads the last retained value, while one node after the other fails', async (t) => {
  for (let seed = 1; seed <= SEEDS; seed += 1)
    t.deepEqual((await playScene({ seed }, playRetained)).findings, [], `seed ${seed}`)
})
