/**
 * Release checks on the version in a member's metadata.
 */

/**
 * True for releases before 0.6. They treat a job as an ordinary call, have no SUBSCRIBES in their metadata,
 * and do not support handover.
 */
export function isBefore06(version = ''): boolean {
  return /^0\.[0-5]\./.test(version)
}

/** True for releases before 0.7, whose runners ignore `priority` and `keepFailed`. */
export function isBefore07(version = ''): boolean {
  return /^0\.[0-6]\./.test(version)
}

/** True for releases before 0.8, which do not seal their frames in a secure mesh. */
export function isBefore08(version = ''): boolean {
  return /^0\.[0-7]\./.test(version)
}

/** True for releases before 0.9, whose members do not stand down when they are revoked. */
export function isBefore09(version = ''): boolean {
  return /^0\.[0-8]\./.test(version)
}

/** True for releases before 0.10, which take no overbooked call and no early query for progress. */
export function isBefore010(version = ''): boolean {
  return /^0\.\d\./.test(version)
}

/**
 * True for releases before 0.11. Their last replicas of a group stop listening while they drain, and their
 * store ignores the share of a read.
 */
export function isBefore011(version = ''): boolean {
  return /^0\.(\d|10)\./.test(version)
}
