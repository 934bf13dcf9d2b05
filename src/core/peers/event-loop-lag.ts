/**
 * Measures the lag of this node's event loop. While the loop is blocked, messages from peers wait unread in
 * its sockets, so that silence must not count against the peers. The idea is Lifeguard's local health
 * awareness (Dadgar, Phillips, Currey: "Lifeguard: Local Health Awareness for More Accurate Failure
 * Detection", 2018, section 4).
 *
 * Frequent small lags indicate a machine that is short of CPU time. Other threads and processes may then lag
 * too, and delay the messages that pass through them. The recent maximum lag is called strain, and the
 * failure detector derives a grace period from it (L21).
 */

import { STALL_MS } from '../../base/clock.ts'

/**
 * The lag reported in heartbeats decays to 0 within this time, which is one tick. One heartbeat reports the
 * lag, and a loop that has recovered is not considered busy for long.
 */
const DELAY_DECAY_MS = 500
/** Strain decays to 0 within this time, which exceeds the default silence before a peer is dead. */
const STRAIN_DECAY_MS = 2000
/** Cap on the strain. The grace period for a longer lag would exceed its own limit anyway. */
const MAX_STRAIN_MS = 1000

/**
 * Creates a tracker for strain, the recent maximum lag of an event loop. Used both for the local loop and for
 * the lag that peers report.
 */
export function newStrain(): DecayingMaximum {
  return new DecayingMaximum(STRAIN_DECAY_MS, MAX_STRAIN_MS)
}

/** Tracks the lag of the local event loop. */
export class EventLoopLagMonitor {
  readonly #delay = new DecayingMaximum(DELAY_DECAY_MS)
  readonly #strain = newStrain()
  /** End of the last stall that `woke` returned, so that no part of a stall is counted twice. */
  #returnedUntil = Number.NEGATIVE_INFINITY

  /**
   * Records that a turn due at `dueAt` ran at `now`. Returns how many milliseconds of the peers' silence were
   * caused by a local stall; 0 if the loop ran normally.
   */
  woke(now: number, dueAt: number): number {
    const lateMs = dueAt === Number.POSITIVE_INFINITY ? 0 : Math.max(0, now - dueAt)
    this.#delay.note(now, lateMs)
    this.#strain.note(now, lateMs)
    if (lateMs < STALL_MS) return 0
    const ownMs = now - Math.max(dueAt, this.#returnedUntil)
    this.#returnedUntil = now
    return ownMs
  }

  /** Returns the lag to report in heartbeats, in milliseconds. */
  delayMs(now: number): number {
    return this.#delay.at(now)
  }

  /** Returns the local strain for the failure detector, in milliseconds. */
  strainMs(now: number): number {
    return this.#strain.at(now)
  }
}

// The maximum of recent delays, decaying linearly to 0. A new delay replaces the stored one unless it is
// below the current decayed value.

export class DecayingMaximum {
  readonly #decayMs: number
  readonly #maxMs: number
  #delayMs = 0
  #recordedAt = 0

  /** A delay decays to 0 within `decayMs`, and is capped at `maxMs`. */
  constructor(decayMs: number, maxMs = Number.POSITIVE_INFINITY) {
    this.#decayMs = decayMs
    this.#maxMs = maxMs
  }

  note(now: number, delayMs: number): void {
    const cappedMs = Math.min(delayMs, this.#maxMs)
    if (cappedMs < this.at(now)) return
    this.#delayMs = cappedMs
    this.#recordedAt = now
  }

  /** Returns the decayed value, in whole milliseconds. */
  at(now: number): number {
    const remaining = 1 - (now - this.#recordedAt) / this.#decayMs
    return remaining <= 0 ? 0 : Math.round(this.#delayMs * remaining)
  }
}
