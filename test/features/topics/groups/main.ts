/**
 * `npm run groups [-- FIRST COUNT]`: plays seeds of play.ts, by default 2,000, and prints each that breaks the
 * promise of groups. The exit code is then 1.
 */

import { forEachSeed } from '../../../../src/sim/index.ts'
import { play } from './play.ts'

const [from = 0, count = 2000] = process.argv.slice(2).map(Number)
const totals = { seeds: 0, broken: 0, messages: 0, repeats: 0, seedsWithGaps: 0 }
for (let seed = from; seed < from + count; seed += 1) {
  await forEachSeed({ from: seed, count: 1, traceLines: 0 }, async (run) => {
    const { faults, chronicle } = await play(run)
    const { sent, runs, gaps } = chronicle
    totals.messages += sent.size
    totals.repeats += runs.length - new Set(runs.map(({ value }) => value)).size
    totals.seedsWithGaps += Number(gaps.length > 0)
    if (faults.length > 0) throw new Error(`${faults.length} faults: ${faults.slice(0, 3).join('; ')}`)
  }).catch(({ message }) => {
    totals.broken += 1
    process.stdout.write(`${message.split('\n')[0]}\n`)
  })
  totals.seeds += 1
}
process.stdout.write(`${JSON.stringify(totals)}\n`)
process.exitCode = totals.broken > 0 ? 1 : 0
