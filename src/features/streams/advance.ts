/**
 * Decides when a stream gets the large read-ahead of a busy reader (F3). A small one would hold its slot for
 * many turns, until other streams time out. But a reader that stops early loses what its generator has run
 * ahead. So after a single stall, the advance is deferred until the reader blocks again or lacks a slot.
 */

import { PROMPT_TURNS } from '../../base/clock.ts'
import { MAX_MS } from '../../node/facades/checks.ts'
import type { StreamRequest } from './request.ts'
import type { Clock } from './wire.ts'

/** When each reader last had a stream that was still waiting for a slot. */
const waitedAt = new WeakMap<Clock, number>()
/** When each reader last opened a stream whose advance is deferred. */
const deferredAt = new WeakMap<Clock, number>()

/** Returns the time of the deferral. */
export function noteDeferral(clock: Clock): number {
  const { now } = clock
  deferredAt.set(clock, now)
  return now
}

export function noteWaitForSlot(clock: Clock): void {
  waitedAt.set(clock, clock.now)
}

export function needsAdvance(clock: Clock, openedAt: number): boolean {
  return clock.turnMs() > 0 || (waitedAt.get(clock) ?? openedAt) > openedAt
}

/**
 * A deferred stream holds its slot for one more round trip, that of its claim. A stream that may wait behind
 * it gets this time added to its start timeout, which at most doubles.
 */
export function withTimeForClaim(clock: Clock, request: StreamRequest): StreamRequest {
  const { startMs, workMs } = request
  if (clock.now - (deferredAt.get(clock) ?? Number.NEGATIVE_INFINITY) >= startMs) return request
  const claimMs = Math.ceil(PROMPT_TURNS * clock.turnMs('recent'))
  const extended = (ms: number): number => Math.min(ms + claimMs, 2 * ms, MAX_MS)
  return { ...request, startMs: extended(startMs), workMs: workMs && extended(workMs) }
}
