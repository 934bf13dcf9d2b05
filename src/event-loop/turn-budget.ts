/**
 * Decides how long slices may run in a turn of the event loop: a multiple of the program's time.
 *
 * What handlers compute after an `await` looks like the program's time. If it earned a longer budget, that
 * would start more handlers, and so on. Two rules break that feedback. Only the longest stretch in which no
 * handler ended and no message was read counts as the program's. And the budget grows by slow start, as TCP's
 * window does (RFC 5681): it doubles while the rest of the turn stays as long as it was. When that grows too,
 * the budget halves, and the second time in a row it begins anew.
 */

import { SLICE_MS } from '../base/clock.ts'

export const TURN = {
  /** Slices may take this multiple of the program's time. */
  share: 3,
  /** Reading starts no call, and so may take this multiple of the program's time without a slow start. */
  readingShare: 0.25,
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
  /** What is left for slices until the next turn begins. */
  leftMs = 0
  /** By how much reading may overdraw that. */
  overdraftMs = 0
  isLong = false
  #limitMs = SLICE_MS
  /** The rest of the turn, which is all but its slices, when slow start began. */
  #baseMs: number | undefined
  /** True if the rest of the last long turn was clearly longer than that. */
  #hadGrown = false
  /** When the last long turn began, how long its slices took, and the async handlers since then. */
  #last = { at: Number.NEGATIVE_INFINITY, usedMs: 0, began: 0, ended: 0 }
  #turn = { since: 0, usedMs: 0, stretchSince: 0, longestMs: 0 }

  /** Starts to measure a turn. */
  restart(now: number): void {
    this.#turn = { since: now, usedMs: 0, stretchSince: now, longestMs: 0 }
  }

  sliceEnded(now: number, ms: number): void {
    // An overdraft does not show what a longer budget would cause.
    if (this.isLong && this.leftMs > SLICE_MS / 2) this.#last.usedMs += ms
    this.leftMs -= ms
    this.#turn.usedMs += ms
    this.endStretch(now, ms)
  }

  handlerBegan(): void {
    this.#last.began += 1
  }

  handlerEnded(now: number): void {
    this.#last.ended += 1
    this.endStretch(now)
  }

  /** Called when work of our own has ended, of which `ownMs` is known. */
  endStretch(now: number, ownMs = 0): void {
    const turn = this.#turn
    turn.longestMs = Math.max(turn.longestMs, now - ownMs - turn.stretchSince)
    turn.stretchSince = now
  }

  /** Sets the budget of the turn that begins from the one that ends. */
  begin(now: number): void {
    this.endStretch(now)
    const { since, usedMs, longestMs } = this.#turn
    this.restart(now)
    this.isLong = longestMs >= TURN.longMs
    if (this.isLong) this.#adaptLimit(now, now - since - usedMs)
    this.leftMs = this.isLong ? Math.min(this.#limitMs, TURN.share * longestMs) : SLICE_MS
    this.overdraftMs = Math.max(0, Math.min(TURN.readingShare * longestMs, TURN.maxMs) - this.leftMs)
  }

  #adaptLimit(now: number, restMs: number): void {
    const { at, usedMs, began, ended } = this.#last
    this.#last = { at: now, usedMs: 0, began: 0, ended: 0 }
    const wasIdle = now - at - usedMs - restMs > TURN.idleMs
    const hasGrown = restMs > CLEARLY * (this.#baseMs ?? Number.POSITIVE_INFINITY)
    if (wasIdle || (hasGrown && this.#hadGrown)) {
      this.#baseMs = undefined
      this.#limitMs = SLICE_MS
    } else if (hasGrown) this.#limitMs = Math.max(SLICE_MS, this.#limitMs / 2)
    else if (Math.max(began, ended) <= CLEARLY * Math.min(began, ended) + 1) {
      // As many handlers end as begin, so the rest of the turn shows all the work that a budget causes.
      this.#baseMs ??= restMs
      this.#limitMs = Math.min(TURN.maxMs, Math.max(this.#limitMs, 2 * usedMs))
    }
    this.#hadGrown = hasGrown
  }
}
