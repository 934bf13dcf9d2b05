/** The promise of groups. The counts say how often each situation occurred. */

import { playScene } from '../simulator-of.ts'
import { below, type Plan, withSeed } from '../subject.ts'
import { playBacklog } from './backlog.ts'
import { type Chronicle, hangsOf } from './judge.ts'
import { play as playOne } from './play.ts'
import { playRetries } from './retries.ts'

/** Each seed also plays failing handlers, and every fourth a large burst. A release plays only those. */
export async function play({ seed, release }: Plan) {
  const { retries, ...failing } = await playScene({ seed, release }, playRetries)
  const { waits, ...burst } =
    seed % 4 === 0 ? await playScene({ seed, release }, playBacklog) : { waits: 0, findings: [] }
  const findings = [...failing.findings, ...burst.findings]
  if (release !== undefined) return { findings, counts: { retries, waits } }
  const { faults, chronicle, excuses } = await withSeed(seed, playOne)
  return {
    findings: [...faults, ...findings],
    counts: { ...countsOf(chronicle), ...excuses, retries, waits },
  }
}

export const shortfalls = (counts) => below(counts, { handled: 100, retries: 10, waits: 0.05 })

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
