/**
 * Notices that this process was blocked or frozen. A request that it reads after that may be old, and its
 * sender may have gone elsewhere long ago.
 */

import type { Host } from '../../../node/host.ts'

/** No sender gives a request up sooner. */
const STALL_MS = 500
/** What has piled up is read within this time. */
const BACKLOG_MS = 1000

export type StallClock = Pick<Host, 'after' | 'pause' | 'now' | 'stalledMs'>

export class Stalls {
  readonly #clock: StallClock
  #totalMs: number
  #seenAt = Number.NEGATIVE_INFINITY

  constructor(clock: StallClock) {
    this.#clock = clock
    this.#totalMs = clock.stalledMs(clock.now)
  }

  /** Call this about every second, so that a stall is not noticed much later than it was. */
  look(): void {
    const { now } = this.#clock
    const totalMs = this.#clock.stalledMs(now)
    if (totalMs - this.#totalMs >= STALL_MS) this.#seenAt = now
    this.#totalMs = totalMs
  }

  /** Whether there was a stall shortly before this time, or since. */
  isNear(at: number): boolean {
    this.look()
    return at <= this.#seenAt + BACKLOG_MS
  }

  /** Runs a task when this process has had `ms` in one piece to read its messages. */
  afterCalm(ms: number, task: () => void): void {
    const { now } = this.#clock
    const totalMs = this.#clock.stalledMs(now)
    this.#clock.after(ms, () => {
      if (this.#clock.stalledMs(this.#clock.now) - totalMs < ms / 2) task()
      else this.afterCalm(ms, task)
    })
  }
}
