/**
 * How the transport reads an error of a socket, of either kind.
 */

import { isError } from '../../base/realm.ts'

/** The text of an error for a log. An error without a code is probably a bug, so its stack is included. */
export function describeError(error: unknown): string {
  if (!isError(error)) return String(error)
  return 'code' in error ? `${error.message} (${String(error.code)})` : (error.stack ?? error.message)
}

export function codeOf(error: unknown): string {
  return isError(error) && 'code' in error ? String(error.code) : 'EUNKNOWN'
}
