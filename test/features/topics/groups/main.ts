/**
 * `npm run groups [-- FIRST [COUNT]]`: plays seeds of play.ts on all cores, and prints each that breaks the
 * promise of groups. The exit code is then 1. The last line counts how often each situation occurred.
 */

import { forEachSeed } from '../../../../src/sim/index.ts'
import { IS_PLAYER, playInPool, servePool } from '../../../support/seed-pool.ts'
import { type Chronicle, hangsOf } from './judge.ts'
import { play } from './play.ts'

/** Under three minutes on two slow cores. */
const SEEDS = 150

interface Result {
  counts?: Record<string, number>
  failure?: string
}

async function playSeed(seed: number): Promise<Result> {
  const result: Result = {}
  await forEachSeed({ from: seed, count: 1, traceLines: 0 }, async (run) => {
    const { faults, chronicle } = await play(run)
    result.counts = countsOf(chronicle)
    if (faults.length > 0) throw new Error(`${faults.length} faults: ${faults.slice(0, 3).join('; ')}`)
  }).catch(({ message }) => {
    result.failure = message.split('\n')[0]
  })
  return result
}

async function main(words: readonly string[]): Promise<number> {
  const [from = 0, count = SEEDS] = words.map(Number)
  if (words.length > 2 || !words.every((word) => /^\d{1,9}$/.test(word)) || count === 0) {
    console.error(`Usage: npm run groups -- [FIRST [COUNT]]    default: 0 ${SEEDS}`)
    return 2
  }
  const totals: Record<string, number> = { seeds: 0, broken: 0 }
  await playInPool<Result>({
    script: new URL(import.meta.url),
    from,
    count,
    onResult(seed, { counts, failure } = { failure: `Seed ${seed} failed: its process died` }) {
      if (failure !== undefined) console.log(failure)
      for (const [name, by] of Object.entries({ ...counts, seeds: 1, broken: Number(failure !== undefined) }))
        totals[name] = (totals[name] ?? 0) + by
    },
  })
  console.log(JSON.stringify(totals))
  return totals.broken > 0 ? 1 : 0
}

function countsOf(chronicle: Chronicle) {
  const { sent, rejections, runs, gaps, readings, warnings, faults, blocks, wipes, situations } = chronicle
  return {
    seedsWithoutFault: Number(faults.length === 0),
    seedsWithGaps: Number(gaps.length > 0 || readings.some(({ gaps }) => gaps.length > 0)),
    seedsWithWarnings: Number(warnings.length > 0),
    messages: sent.size,
    confirmed: [...sent.values()].filter(({ isConfirmed }) => isConfirmed).length,
    safeToRetry: rejections.filter(({ safeToRetry }) => safeToRetry).length,
    unknownOutcomes: rejections.filter(({ safeToRetry }) => !safeToRetry).length,
    repeats: runs.length - new Set(runs.map(({ value }) => value)).size,
    plainSubscriptions: readings.length,
    computations: blocks.length,
    hangs: hangsOf(chronicle).length,
    ...situations,
    crashesThatLeftOnlyNewMembers: wipes.length,
  }
}

if (IS_PLAYER) servePool(playSeed)
else process.exitCode = await main(process.argv.slice(2))
