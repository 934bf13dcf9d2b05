/**
 * Decides whether a text of `zmqnet send` or `client.message` was a success.
 */

import type { BroadcastResult } from '../api/messages.ts'

type Delivery = Pick<BroadcastResult, 'missing' | 'problem'> & { readonly handlerError?: string }

/** Returns the result with its `ok`: the node knows its mesh, and every node has handled the text. */
export function withVerdict<Result extends Delivery>(result: Result): Result & { ok: boolean } {
  const { missing, problem, handlerError } = result
  return { ...result, ok: missing.length === 0 && problem === undefined && !handlerError }
}
