/**
 * Decides how long slices may run in a turn of the event loop: a multiple of the program's time.
 *
 * What handlers compute after an `await` looks like the program's time. If it earned a longer budget, that
 * would start more handlers, and so on. Two rules break that feedback. Only the longest stretch in which no
 * handler ended and no message was read counts as the program's. And the budget grows by slow start, as TCP's
 * window does (RFC 5681): it doubles while the rest of the turn stays as long as it was, and begins anew when
 * that grows too.
 */

import { SLICE_MS } from '../base/clock.ts'

export const TURN = {
  /** Slices may take this multiple of the program's time. */
  share: 3,
  /** Bounds a timer's added delay. */
  maxMs: 500,
  /** A shorter turn gets one slice. */
  longMs: 10,
  /** After this time without a long turn, slow start begins anew. */
  idleMs: 1000,
}
/** Two figures differ clearly from this ratio on. It lies between noise and the effect of one doubling. */
const CLEARLY = 1.5

export class TurnBudget {
  #limitMs = SLICE_MS
  /** The rest of the turn when slow start began. */
  #baseMs: number | undefined
  #isLong = false
  /** The time that slices took in the last long turn, and when they ended. */
  #used = { ms: 0, at: Number.NEGATIVE_INFINITY }
  /** Async handlers since the last long turn. */
  #handlers = { began: 0, ended: 0 }
  /** The rest of the turn is all since the last slice. */
  #rest = { since: 0, stretchSince: 0, longestMs: 0 }

  /** The rest of the turn begins. `usedMs` is the length of the slice that has just ended. */
  yield(now: number, usedMs = 0): void {
    this.#rest = { since: now, stretchSince: now, longestMs: 0 }
    if (this.#isLong && usedMs > 0) this.#used = { ms: this.#used.ms + usedMs, at: now }
  }

  handlerBegan(): void {
    this.#handlers.began += 1
  }

  handlerEnded(now: number): void {
    this.#handlers.ended += 1
    this.endStretch(now)
  }

  /** Returns the milliseconds for the slices of the turn that begins. */
  begin(now: number): number {
    this.endStretch(now)
    const { since, longestMs } = this.#rest
    this.#isLong = longestMs >= TURN.longMs
    if (!this.#isLong) return SLICE_MS
    const { began, ended } = this.#handlers
    const wasIdle = since - this.#used.at > TURN.idleMs
    if (wasIdle || now - since > CLEARLY * (this.#baseMs ?? Number.POSITIVE_INFINITY)) {
      this.#baseMs = undefined
      this.#limitMs = SLICE_MS
    } else if (Math.max(began, ended) <= CLEARLY * Math.min(began, ended) + 1) {
      // As many handlers end as begin, so the rest of the turn shows all the work that a budget causes.
      this.#baseMs ??= now - since
      this.#limitMs = 2 * Math.max(SLICE_MS, this.#used.ms)
    }
    this.#handlers = { began: 0, ended: 0 }
    this.#used = { ms: 0, at: now }
    return Math.min(this.#limitMs, TURN.share * longestMs, TURN.maxMs)
  }

  /** Called when work of our own has ended, of which `ownMs` is known. */
  endStretch(now: number, ownMs = 0): void {
    const rest = this.#rest
    rest.longestMs = Math.max(rest.longestMs, now - ownMs - rest.stretchSince)
    rest.stretchSince = now
  }
}
