/**
 * What a node did for one of its clients: the result, or the error, which the client throws as if it had done
 * the work itself.
 */

import { ZmqnetError } from '../errors.ts'

export type Answer<Result> =
  | { readonly result: Result }
  | { readonly error: ConstructorParameters<typeof ZmqnetError>[0] }

/** Does the work at the node. */
export async function answer<Result>(work: () => Promise<Result>): Promise<Answer<Result>> {
  try {
    return { result: await work() }
  } catch (error) {
    if (!(error instanceof ZmqnetError)) throw error
    const { code, message, outcome, safeToRetry, peer, remoteCode, remote } = error
    const where = { ...(peer && { peer }), ...(remoteCode && { remoteCode }), ...(remote && { remote }) }
    return { error: { code, message, outcome, safeToRetry, ...where } }
  }
}

/** Reads the answer at the client. */
export function resultOf<Result>(answered: Answer<Result>): Result {
  if ('error' in answered) throw new ZmqnetError(answered.error)
  return answered.result
}
