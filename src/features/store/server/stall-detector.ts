/**
 * Detects that this process was blocked or frozen. A request that is read after a stall may be old, and its
 * sender may have failed over long ago.
 */

import { LONG_STALL_MS } from '../../../base/clock.ts'
import type { Host } from '../../../node/host.ts'

/** Time allowed for reading the messages that accumulated during a stall. */
const BACKLOG_MS = 1000

export type StallClock = Pick<Host, 'after' | 'pause' | 'now' | 'stalledMs' | 'onStall'>

export class ProcessStallDetector {
  readonly end: () => void
  readonly #clock: StallClock
  #seenAt = Number.NEGATIVE_INFINITY

  constructor(clock: StallClock) {
    this.#clock = clock
    this.end = clock.onStall(LONG_STALL_MS, () => {
      this.#seenAt = clock.now
    })
  }

  /** True if there was a stall shortly before `at`, or since then. */
  isNear(at: number): boolean {
    // Force stall detection, because an engine reply may be the first event after a stall.
    this.#clock.stalledMs(this.#clock.now)
    return at <= this.#seenAt + BACKLOG_MS
  }

  /** Runs a task after a period of `ms` in which the process was mostly free to read its messages. */
  afterCalm(ms: number, task: () => void): void {
    const { now } = this.#clock
    const totalMs = this.#clock.stalledMs(now)
    this.#clock.after(ms, () => {
      if (this.#clock.stalledMs(this.#clock.now) - totalMs < ms / 2) task()
      else this.afterCalm(ms, task)
    })
  }
}
