/** The proof of the store, in the simulator or in real processes on an engine. */

import { below, named, withEvidence } from '../subject.ts'
import { PLANTS } from './plants.ts'
import { proveReal } from './real.ts'
import { proveSimulated } from './simulated.ts'

const PACE_MS = 20

export async function play({ seed, part, plant, seconds }) {
  if (plant !== undefined) named(PLANTS, plant)
  const plan = { seed, paceMs: PACE_MS, forMs: 1000 * seconds, plant }
  if (part === '') return resultOf(await proveSimulated(plan))
  return await withEvidence(async (folder) => resultOf(await proveReal(part, plan, folder)))
}

/** verdict.ts demands more of each single seed. */
export const shortfalls = (counts) => below(counts, { 'confirmed writes': 100 })

function resultOf({ findings, shortfalls, work, faults }) {
  const all = [...findings, ...shortfalls.map((text) => ({ kind: 'too little', text }))]
  return { findings: all.map(({ kind, text }) => `${kind}: ${text}`), counts: { ...work, ...faults } }
}
