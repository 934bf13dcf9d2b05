/**
 * What a node of a secure mesh does for later: it keeps revocations, and warns before its invitation ends.
 */

import { formatDuration } from '../config/duration.ts'
import type { NodeParts } from './parts.ts'

export const DAY_MS = 86_400_000
/** From this time before the end of an invitation, each day has a warning. */
const EXPIRY_WARNING_MS = 14 * DAY_MS

export function saveRevocations({ settings, driver, reporter }: NodeParts): void {
  const { credentials } = driver
  try {
    if (credentials !== undefined) settings.security?.save(credentials)
  } catch (error) {
    const text = `${settings.name} cannot keep revocations for its next start: ${String(error)}`
    reporter.warn(text)
  }
}

/** Warns while there is time to invite this node again. */
export function checkCertificate({ settings, world, driver, reporter }: NodeParts): void {
  const { credentials } = driver
  const { until = Number.POSITIVE_INFINITY, name } = credentials?.own ?? {}
  const leftMs = until - world.clock.wallNow()
  if (leftMs >= EXPIRY_WARNING_MS) return
  const when = leftMs > 0 ? `expires in ${formatDuration(leftMs)}` : 'has expired'
  const text = `the invitation of ${settings.name} ${when}: make a new one with zmqnet keys invite '${name}'`
  reporter.warn(text)
}
