/** Some seeds of the ledger of calls. */

import test from 'ava'
import { forEachSeed } from '../../../src/sim/index.ts'
import { seedCount } from '../../support/long.ts'
import { type Counts, playFarm } from './run.ts'

const SEEDS = seedCount(5)

async function faultsOf(idempotent: boolean, counts: Counts): Promise<string[]> {
  const faults: string[] = []
  await forEachSeed({ from: 1, count: SEEDS }, async (run) => {
    const [fault] = await playFarm(run, idempotent, counts)
    if (fault !== undefined) faults.push(`seed ${run.seed}: ${fault}`)
  })
  return faults
}

test('V3: under crashes and partitions no call runs twice, and a failed one that may have run is "unknown"', async (t) => {
  const counts = { done: 0, unknown: 0, again: 0 }
  t.deepEqual(await faultsOf(false, counts), [])
  t.true(counts.done > 1000 * SEEDS && counts.unknown > 5 * SEEDS, JSON.stringify(counts))
})

test('V3: no idempotent call is lost while workers crash or are partitioned', async (t) => {
  const counts = { done: 0, unknown: 0, again: 0 }
  t.deepEqual(await faultsOf(true, counts), [])
  t.true(counts.done > 1000 * SEEDS && counts.again > 0, JSON.stringify(counts))
})
