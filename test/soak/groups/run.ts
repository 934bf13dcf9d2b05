/** The promise of groups. The counts say how often each situation occurred. */

import { below, withSeed } from '../subject.ts'
import { type Chronicle, hangsOf } from './judge.ts'
import { play as playOne } from './play.ts'

export async function play({ seed }) {
  const { faults, chronicle, excuses } = await withSeed(seed, playOne)
  return { findings: faults, counts: { ...countsOf(chronicle), ...excuses } }
}

export const shortfalls = (counts) => below(counts, { handled: 100 })

function countsOf(chronicle: Chronicle) {
  const { sent, rejections, runs, gaps, readings, warnings, faults, blocks, wipes, situations } = chronicle
  return {
    seedsWithoutFault: Number(faults.length === 0),
    seedsWithGaps: Number(gaps.length > 0 || readings.some(({ gaps }) => gaps.length > 0)),
    seedsWithWarnings: Number(warnings.length > 0),
    messages: sent.size,
    handled: runs.length,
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
