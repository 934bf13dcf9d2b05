/**
 * The faults of a proof, and their order. They strike a stage, which is the simulator or real processes.
 * Before each one, somebody must have written under a lock, so a store that does not recover ends the run.
 */

import type { Random } from '../../../src/base/random.ts'
import type { Entry } from './history.ts'
import { TTL_MS } from './party.ts'

export const SERVERS = ['alpha', 'bravo', 'charlie']
/** A member that serves no store, and a client. */
export const USERS = ['delta', 'client']
export const PARTIES = [...SERVERS, ...USERS]
/** A fault that finds nothing to strike is tried so often. */
const MAX_TRIES = 20

export type Undo = () => unknown

export interface Stage {
  now(): number
  pause(ms: number): Promise<void>
  record(entry: Entry): void
  /** Resolves when the party holds a lock, which it keeps for a while. Rejects when that takes too long. */
  nextHold(party: string): Promise<void>
  kill(party: string): Promise<Undo> | Undo
  freeze(party: string): Undo
  /** Undefined when there was no connection to cut. */
  cutFromMesh(party: string): Undo | undefined
  /** Resolves when the watch of the party has had time to get all that was written. */
  catchUp(party: string): Promise<void>
  /** Kills all processes, and lets a new one read the store. */
  killAllAndRead(): Promise<void>
  history(): readonly Entry[]
}

export interface FaultKind {
  readonly name: string
  /** Without `undo`, it did not happen. */
  strike(): Promise<{ victim: string; silences: boolean; undo: Undo | undefined }>
}

/** `cutFromEngine` is undefined for an embedded store. */
export function faultsOfParties(
  stage: Stage,
  random: Random,
  cutFromEngine?: (server: string) => Undo | undefined,
): FaultKind[] {
  const kind = (
    name: string,
    victims: string[],
    act: (victim: string) => ReturnType<Stage['kill']> | undefined,
  ) => ({
    name,
    async strike() {
      const victim = victims[random.below(victims.length)] as string
      await stage.nextHold(victim)
      // A serving member that is cut off on one side can still use the other.
      const silences = !name.startsWith('server cut')
      return { victim, silences, undo: await act(victim) }
    },
  })
  return [
    kind('server killed', SERVERS, (victim) => stage.kill(victim)),
    kind('server frozen', SERVERS, (victim) => stage.freeze(victim)),
    kind('server cut from the mesh', SERVERS, (victim) => stage.cutFromMesh(victim)),
    ...(cutFromEngine === undefined ? [] : [kind('server cut from the engine', SERVERS, cutFromEngine)]),
    kind('holder killed', USERS, (victim) => stage.kill(victim)),
    kind('holder frozen', USERS, (victim) => stage.freeze(victim)),
    kind('holder cut off', USERS, (victim) => stage.cutFromMesh(victim)),
  ]
}

/** One fault after the other: each kind once, and then more until the time is over. */
export async function unleash(
  kinds: readonly FaultKind[],
  { stage, random, forMs }: { stage: Stage; random: Random; forMs: number },
): Promise<void> {
  const untilMs = stage.now() + forMs
  const strike = async ({ name, strike }: FaultKind): Promise<boolean> => {
    const { victim, silences, undo } = await strike()
    if (undo === undefined) return false
    const fromMs = stage.now()
    // Each outlasts a lock. Only a long run has time for faults after which the mesh takes a member for dead.
    const isLong = untilMs - fromMs > 10_000 && random.below(5) === 0
    await stage.pause(TTL_MS + 200 + random.below(isLong ? 8000 : 400))
    stage.record({ type: 'fault', name, victim, fromMs, toMs: stage.now(), silences })
    await undo()
    return true
  }
  for (let round = 0; round === 0 || stage.now() < untilMs; round += 1) {
    for (const left = [...kinds]; left.length > 0 && (round === 0 || stage.now() < untilMs); ) {
      const [kind] = left.splice(random.below(left.length), 1) as [FaultKind]
      for (let tries = 1; !(await strike(kind)) && tries < MAX_TRIES; tries += 1);
    }
  }
}
