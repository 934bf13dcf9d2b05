/**
 * A broadcast that a built-in verb makes on behalf of its caller, and that ends in time for the reply.
 */

import { CLIENT_HEADER } from '../../core/wire/headers.ts'
import type { BodyValue, BroadcastResult } from '../api/messages.ts'
import type { CallContext } from './context.ts'

/** Duration of a broadcast made on behalf of a caller, unless the caller allows more. */
const FAN_OUT_MS = 2000
/** Share of the caller's remaining time that is reserved for sending the result back. */
const REPLY_RESERVE_SHARE = 0.2
const REPLY_RESERVE_MS = { min: 20, max: 1000 }

/** The broadcast result that is sent to a client. */
export type BroadcastReply = Pick<BroadcastResult, 'ok' | 'expected' | 'acked' | 'missing' | 'ms'>

export async function fanOut(
  context: CallContext,
  verb: string,
  body: BodyValue,
  to?: readonly string[],
): Promise<BroadcastReply> {
  const timeout = fanOutMs(context)
  // Without the client's name, the other members would take its message for one of this node.
  const client = context.isFromClient && { [CLIENT_HEADER]: context.from }
  return context.broadcast(verb, body, {
    headers: { ...context.headers, ...client },
    timeout,
    deadline: timeout,
    ...(to && { to }),
  })
}

/** The time that the peers get. */
export function fanOutMs(context: CallContext): number {
  const allowedMs = Math.max(FAN_OUT_MS, withoutReserve(Number(context.allowedHeader) || 0))
  return Math.max(1, Math.min(allowedMs, withoutReserve(context.remainingMs)))
}

function withoutReserve(ms: number): number {
  return ms - Math.min(REPLY_RESERVE_MS.max, Math.max(REPLY_RESERVE_MS.min, ms * REPLY_RESERVE_SHARE))
}
