/**
 * The retry policy for a group's message whose handler throws (G22).
 */

export const DEFAULT_ATTEMPTS = 6
export const MAX_ATTEMPTS = 1000
/** The leader and the replicas keep this much of an error's message. */
export const MAX_ERROR_LENGTH = 256
/** The `fault` of a failed message that no further attempt can run. */
export const GIVEN_UP = 'its handler has failed, and no further attempt is possible'

const FIRST_PAUSE_MS = 1000
const LONGEST_PAUSE_MS = 16_000

export function pauseAfter(attempt: number): number {
  return Math.min(FIRST_PAUSE_MS * 2 ** (attempt - 1), LONGEST_PAUSE_MS)
}
