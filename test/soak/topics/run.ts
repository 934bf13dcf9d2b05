/** The promise of topics: each subscriber gets everything, or a gap. A retained value outlives a crash. */

import { playScene } from '../simulator-of.ts'
import { below, scenarioOf, withSeed } from '../subject.ts'
import { play as playOne, type Scenario } from './promise.ts'
import { playRetained } from './retained.ts'

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'from the start, and in mid-stream': { keep: 1000, isWhole: true },
  'while it is cut off': { keep: 1000, isCut: true, isWhole: true },
  'while it is cut off, with a history that is far too short': { keep: 3, isCut: true },
  'while a publisher crashes': { keep: 100, isCut: true, hasCrash: true },
  'while a publisher closes': { keep: 1000, hasClose: true },
  'and stands still while a publisher closes': { keep: 100, hasClose: true, stallMs: 5000 },
  'and stops reading': { keep: 20, stallMs: 5000 },
}

export async function play(plan) {
  const { findings, reads } = await playScene(plan, playRetained)
  const counts = { deliveries: 0, reads }
  if (plan.release !== undefined) return { findings, counts }
  const counted = (node) => ({
    publish: (...args) => node.publish(...args),
    subscribe(filter, onMessage, options) {
      const count = (...args) => {
        counts.deliveries += 1
        return onMessage(...args)
      }
      return node.subscribe(filter, count, options)
    },
  })
  const { scenario } = scenarioOf(SCENARIOS, plan)
  return {
    findings: [...findings, ...(await withSeed(plan.seed, (run) => playOne(run, scenario, counted)))],
    counts,
  }
}

export const shortfalls = (counts) => below(counts, { deliveries: 400, reads: 10 })
