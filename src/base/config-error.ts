/**
 * Builds the error for invalid settings from any source: a single ZmqnetError with code CONFIG, whose message
 * lists each validation error with its path. The validation itself happens elsewhere.
 */

import { ZmqnetError } from '../errors.ts'

/** The path of a setting ("replicas[2].port", or "" for the whole file), and what was expected and found. */
export interface ValidationError {
  readonly path: string
  readonly message: string
}

/** Maximum errors listed in one message. The rest are only counted. */
export const MAX_FAULTS_SHOWN = 20

export function configError(message: string, cause?: unknown): ZmqnetError {
  return new ZmqnetError({ code: 'CONFIG', message, safeToRetry: false, cause })
}

/** Formats the errors: a single one on the title line, several on one line each below it. */
export function describeErrors(title: string, errors: readonly ValidationError[]): string {
  const lines = errors.map(({ path, message }) => (path === '' ? message : `${path}: ${message}`))
  if (lines.length === 1) return `Error in ${title}: ${lines[0]}`
  const shown = lines.slice(0, MAX_FAULTS_SHOWN)
  const more = lines.length > shown.length ? [`and ${lines.length - shown.length} more`] : []
  return [`${lines.length} errors in ${title}:`, ...shown, ...more].join('\n  ')
}

/** Capitalizes the first letter. */
export function capital(sentence: string): string {
  return sentence.charAt(0).toUpperCase() + sentence.slice(1)
}
