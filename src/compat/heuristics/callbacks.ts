/**
 * Detects a callback that a handler made with `node.call`: the async stack trace of the call's promise leads
 * to that handler (E5). The check runs only after a rejection, so it costs other calls nothing.
 */

import type { ProtocolCore } from '../../core/core.ts'
import type { PendingRequest } from '../../core/rpc/pending-request.ts'
import type { IncomingCall } from '../../core/rpc/responder.ts'
import { interpose } from '../../node/calls/pending-operation.ts'
import type { CallContext } from '../../node/member/context.ts'
import { isAwaited } from '../../node/member/deadlock-check.ts'
import { type Awaiter, awaiters, markOf } from './awaiters.ts'

export async function callThatAwaits(
  core: ProtocolCore,
  operation: PendingRequest,
): Promise<IncomingCall | undefined> {
  const byMark = new Map(runningCalls(core).map((call) => [markOfHandler(call), call]))
  if (byMark.size === 0) return undefined
  return byMark.get((await awaitersOf(operation)).find(({ name }) => byMark.has(name))?.name ?? '')
}

/** Returns the incoming calls that are running here and whose reply a member is waiting for. */
export function runningCalls(core: ProtocolCore): IncomingCall[] {
  if (core.inbound.runningCount === 0) return []
  return [...core.inbound.callers(), core.loopback?.remote]
    .flatMap((caller) => caller?.pending.all() ?? [])
    .filter((call) => !call.isUrgent && call.ticket !== undefined && isAwaited(call))
}

function markOfHandler({ ticket }: IncomingCall): string | undefined {
  const { running } = ticket as CallContext
  return running && markOf(running)
}

/** Returns the awaiters of a pending operation's promise. */
function awaitersOf(operation: PendingRequest): Promise<Awaiter[]> {
  return new Promise((resolve) => {
    const watch = async (outcome: Promise<unknown>): Promise<unknown> => {
      // V8 links the operation's promise to this function's promise in the first of these microtasks.
      await undefined
      await undefined
      resolve(awaiters())
      return await outcome
    }
    if (!interpose(operation, watch)) resolve([])
  })
}
