/** The course of a proof, on any stage: faults, peace, the death of all processes, and the verdict. */

import { randomFor } from '../../../src/sim/seeds.ts'
import { type FaultKind, PARTIES, type Stage, unleash } from './faults.ts'
import { PATIENT_MS } from './party.ts'
import type { PlantName } from './plants.ts'
import { countMissing, judge, type Verdict } from './verdict.ts'

/** A planted fault may keep a calm run from ever doing all of its work. */
const CALM_MS = 6000
/** How often each fault may happen until one has hit a write. All rounds are one history for the checker. */
const MAX_ROUNDS = 3

export interface Plan {
  readonly seed: number
  /** How long faults go on after each kind has happened once. Default 0. */
  readonly forMs?: number
  /** The longest pause of a party between two operations. The gate saves CPU time with a long one. */
  readonly paceMs: number
  readonly plant?: PlantName | undefined
  /** Without faults, a run proves little, but it finds a planted fault sooner. */
  readonly isCalm?: boolean
  /** Default true. Counters keep their beat on a busy machine, where real processes then get no lock. */
  readonly hasCounters?: boolean
}

/** The faults of one lane happen one after the other, and those of several lanes at the same time. */
export async function prove(stage: Stage, lanes: readonly FaultKind[][], plan: Plan): Promise<Verdict> {
  const { seed, forMs = 0, isCalm = false, hasCounters = true } = plan
  const troubles: string[] = []
  const missing = () => countMissing(stage.history(), hasCounters)
  const randoms = lanes.map((_, index) => randomFor(seed, `lane ${index}`))
  const strike = (ms: number) =>
    (isCalm ? [] : lanes).map((kinds, index) =>
      // The history is judged also when the store has stopped, because it may tell why.
      unleash(kinds, { stage, random: randoms[index], forMs: ms }).catch((error) => {
        troubles.push(error.message)
      }),
    )
  await Promise.all([...strike(forMs), stage.pause(forMs)])
  // A slow machine needs longer for the work, and its faults may meet no write.
  const mayGoOn = () => troubles.length === 0 && !isCalm && plan.plant === undefined
  for (let round = 1; round < MAX_ROUNDS && mayGoOn() && missing().faulty > 0; round += 1)
    await Promise.all(strike(0))
  let untilMs = stage.now() + (troubles.length > 0 ? 0 : isCalm ? CALM_MS : PATIENT_MS)
  for (let left = missing().plain; left > 0 && stage.now() < untilMs; ) {
    await stage.pause(500)
    const before = left
    left = missing().plain
    if (left < before && mayGoOn()) untilMs = stage.now() + PATIENT_MS
  }
  await Promise.all(PARTIES.map((party) => stage.catchUp(party)))
  await stage.killAllAndRead()
  const verdict = judge(
    stage.history(),
    lanes.flat().map(({ name }) => name),
    hasCounters,
  )
  return { ...verdict, shortfalls: [...troubles, ...verdict.shortfalls] }
}
