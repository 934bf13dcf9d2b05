/**
 * Decides whether a new stream gets the read-ahead of a reader that keeps blocking its event loop (F3). One
 * stall does not count, because a reader that stops early loses what its generator has run ahead.
 */

import type { Clock } from './wire.ts'

/** A turn that grows by this factor after it has opened a stream has blocked a second time. */
const SECOND_STALL = 1.5

/** The length that the current long turn had when it opened its first stream. */
const openedAfterMs = new WeakMap<Clock, number>()

export function isReaderBusy(clock: Clock): boolean {
  if (clock.turnMs() > 0) return true
  const turnMs = clock.turnMs('recent')
  if (turnMs === 0) return false
  // A loop's first turn counts too. With small windows, its streams would hold all slots for many turns.
  const firstMs = openedAfterMs.get(clock)
  if (firstMs !== undefined) return turnMs >= SECOND_STALL * firstMs
  openedAfterMs.set(clock, turnMs)
  clock.inNextTurn(() => openedAfterMs.delete(clock))
  return false
}
