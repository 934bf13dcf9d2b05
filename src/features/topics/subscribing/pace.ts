/**
 * Decides whether an idle subscription gets a message at once while other backlogs wait (T24). Only then is
 * the message ahead of a call or reply that follows its confirmation. But no socket is read meanwhile, so a
 * handler that is slow or flooded must wait for its slice.
 */

import { SLICE_MS } from '../../../base/clock.ts'
import type { Host } from '../../../node/host.ts'

/** One long slice may be a garbage collection, or the time of another process. */
const LONG_SLICES_WHEN_SLOW = 2
/** Quick handlers that keep the sockets unread for this long are flooded together. */
const FLOOD_MS = 500

/** The time that a node's subscriptions have taken ahead of others, since its reading fell behind. */
export class ReadingDelay {
  since: number | undefined
  ms = 0
}

export class HandlerPace {
  readonly #host: Pick<Host, 'now' | 'unreadSince'>
  readonly #delay: ReadingDelay
  #longSlices = 0
  /** When the last slice ended, if it was a short one. */
  #quickAt = Number.POSITIVE_INFINITY
  #isAhead = false

  constructor(host: Pick<Host, 'now' | 'unreadSince'>, delay: ReadingDelay) {
    this.#host = host
    this.#delay = delay
  }

  /** Returns true if the next slice may start at once. */
  tryGoAhead(): boolean {
    const since = this.#host.unreadSince()
    if (since !== this.#delay.since) Object.assign(this.#delay, { since, ms: 0 })
    const isFlooded = since !== undefined && this.#delay.ms >= FLOOD_MS && this.#quickAt >= since
    this.#isAhead = !isFlooded && this.#longSlices < LONG_SLICES_WHEN_SLOW
    return this.#isAhead
  }

  sliceEnded(startedAt: number): void {
    const { now } = this.#host
    const isLong = now - startedAt >= SLICE_MS
    this.#longSlices = isLong ? this.#longSlices + 1 : 0
    this.#quickAt = isLong ? Number.POSITIVE_INFINITY : now
    if (this.#isAhead) this.#delay.ms += now - startedAt
    this.#isAhead = false
  }
}
