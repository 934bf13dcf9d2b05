/**
 * Shared documents in the simulator, with loss, partitions, crashes and nodes that join late.
 */

import test from 'ava'
import { forEachSeed } from '../../../src/sim/index.ts'
import { broadcasted, play, type Scenario, type Share } from './promise.ts'
import { SCENARIOS } from './run.ts'

const SEEDS = Number(process.env.ZMQNET_SEEDS ?? 5)

async function failures(scenario: Scenario, share?: Share, count = SEEDS): Promise<readonly string[]> {
  const faults: string[] = []
  await forEachSeed({ from: 1, count }, async (run) => {
    const [fault] = await play(run, scenario, share)
    if (fault !== undefined) faults.push(`seed ${run.seed}: ${fault}`)
  })
  return faults
}

for (const [title, scenario] of Object.entries(SCENARIOS)) {
  test(`all Yjs documents converge and keep every confirmed change after ${title}`, async (t) => {
    t.deepEqual(await failures(scenario), [])
  })
}

test('the Yjs checker fails each scenario if documents only broadcast their changes', async (t) => {
  for (const [title, scenario] of Object.entries(SCENARIOS))
    t.is((await failures(scenario, broadcasted, 1)).length, 1, title)
})
