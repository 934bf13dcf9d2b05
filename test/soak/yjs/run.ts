/** The promise of shared documents: all become equal, and have each confirmed change. */

import { below, scenarioOf, withSeed } from '../subject.ts'
import { play as playOne, type Scenario, shared } from './promise.ts'

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'a lossy network': {},
  'a partition': { isCut: true },
  crashes: { hasCrash: true },
  'a partition, crashes and late nodes': { isCut: true, hasCrash: true, late: 2 },
}

export async function play(plan) {
  const counts = { 'confirmed changes': 0 }
  const counted = (node, doc) => {
    const confirm = shared(node, doc)
    return () => confirm().then(() => counts['confirmed changes']++)
  }
  const { scenario } = scenarioOf(SCENARIOS, plan)
  return { findings: await withSeed(plan.seed, (run) => playOne(run, scenario, counted)), counts }
}

export const shortfalls = (counts) => below(counts, { 'confirmed changes': 30 })
