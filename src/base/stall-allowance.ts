/**
 * The rule by which a process that stalls waits for a peer (L10): the three longest stalls of one wait are
 * excused, and further ones count. If none were excused, a process would blame a peer for its own pause. If
 * all were, a process that always computes would never find a dead peer, although it reads its sockets
 * between the stalls.
 *
 * The rule is not for a limit whose end drops data. Such a limit excuses every stall.
 */

import { STALL_MS } from './clock.ts'

/** One stall can delay a request, a second one its sending, and a third one the reading of its reply. */
const EXCUSED_STALLS = 3
/** A wait advances in steps of this length. */
const STEP_MS = 50

/** The excused stalls of one wait. The longest are chosen, so short ones cannot make a long pause count. */
export class StallAllowance {
  /** In descending order. */
  readonly #longestMs: number[] = []

  /** Records a stall, and returns by how much it extends the wait. */
  excuse(stallMs: number): number {
    this.#longestMs.push(stallMs)
    this.#longestMs.sort((a, b) => b - a)
    const [countedMs = 0] = this.#longestMs.splice(EXCUSED_STALLS)
    return stallMs - countedMs
  }
}

export interface WaitClock {
  readonly now: number
  /** Runs a task once. Returns a function that cancels it. */
  after(ms: number, task: () => void): () => void
}

/** Calls `onTimeout` after `timeoutMs` plus the excused stalls. Returns a function that cancels the wait. */
export function waitForPeer(clock: WaitClock, timeoutMs: number, onTimeout: () => void): () => void {
  const allowance = new StallAllowance()
  let steppedAt = clock.now
  let dueAt = steppedAt + timeoutMs
  const step = (): void => {
    const { now } = clock
    if (now - steppedAt > STALL_MS) dueAt += allowance.excuse(now - steppedAt)
    steppedAt = now
    if (now >= dueAt) onTimeout()
    else cancel = clock.after(Math.min(STEP_MS, dueAt - now), step)
  }
  let cancel = clock.after(Math.min(STEP_MS, timeoutMs), step)
  return () => cancel()
}
