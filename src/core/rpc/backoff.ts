/**
 * The pause before the next attempt: exponential backoff with full jitter, so that callers that failed at the
 * same time do not retry at the same time (Marc Brooker, "Exponential Backoff And Jitter", AWS Architecture
 * Blog, 2015).
 */

import type { Random } from '../../base/random.ts'

/** The delay grows from `baseMs`, doubling with each attempt, to at most `capMs`. */
export interface BackoffOptions {
  readonly baseMs: number
  readonly capMs: number
}

/**
 * Returns the delay in milliseconds after `attempt` (counted from 1): uniform in [0, min(cap, base x
 * 2^(attempt-1))].
 */
export function backoffMs(attempt: number, random: Random, { baseMs, capMs }: BackoffOptions): number {
  const ceilingMs = Math.min(capMs, baseMs * 2 ** Math.min(attempt - 1, 30))
  return random.below(Math.floor(ceilingMs) + 1)
}
