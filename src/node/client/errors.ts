/**
 * Words the errors of a client's requests for its user, who knows none of the verbs between it and its node.
 */

import { type ErrorDetails, ZmqnetError } from '../../errors.ts'
import type { ClientRequest } from '../calls/client-request.ts'

export function inUsersTerms(error: ZmqnetError, { verb, action, needs }: ClientRequest): ZmqnetError {
  if (action === undefined) return error
  // A secure node does not allow a verb that it does not know.
  const isUnknown =
    error.code === 'UNKNOWN_VERB' || (error.code === 'NOT_ALLOWED' && error.message.includes(`use "${verb}"`))
  error.message =
    needs !== undefined && isUnknown
      ? `Cannot ${action}: "${error.peer}" runs a release without ${needs}; upgrade it`
      : error.message.replace(`call "${verb}" on`, () => `${action} through`)
  return error
}

/** A copy of an error with some other details. */
export function changed(error: ZmqnetError, details: Partial<ErrorDetails>): ZmqnetError {
  return new ZmqnetError({ ...error, message: error.message, cause: error.cause, ...details } as ErrorDetails)
}
