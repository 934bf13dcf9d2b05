/**
 * Rejects the promise of a call with an error that names the line of the call. When a call fails in a later
 * turn, the stack holds only our own functions. V8 adds the functions that await a promise ("at async ..."),
 * but only to an error that is made inside an async function on which they wait. So this costs nothing as
 * long as nothing fails.
 */

import type { ZmqnetError } from '../../errors.ts'

/** Resolve the promise of the call with the result of this function. */
export async function rejection(makeError: () => ZmqnetError): Promise<never> {
  // V8 links the promise of the call to this one in the first of these turns.
  await undefined
  await undefined
  const error = makeError()
  Error.captureStackTrace(error, rejection)
  throw error
}
