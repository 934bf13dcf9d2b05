/**
 * Decides when a stream gets the large read-ahead of a busy reader (F3). A small one would hold its slot for
 * many turns, until other streams time out. But a reader that stops early loses what its generator has run
 * ahead. So after a single stall, the advance is deferred until the reader blocks again or lacks a slot.
 */

import type { Clock } from './wire.ts'

/** When each reader last had a stream that was still waiting for a slot. */
const waitedAt = new WeakMap<Clock, number>()

export function noteWaitForSlot(clock: Clock): void {
  waitedAt.set(clock, clock.now)
}

export function needsAdvance(clock: Clock, openedAt: number): boolean {
  return clock.turnMs() > 0 || (waitedAt.get(clock) ?? openedAt) > openedAt
}
