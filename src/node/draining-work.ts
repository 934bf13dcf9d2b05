/**
 * Recognizes an operation that serves the draining work of the node to which it goes (E5). It must not wait
 * for the restart of that node, because that node waits for it.
 *
 * The methods of a context say which call they serve. For those of the node, awaiters.ts finds it out.
 */

import type { Core } from '../core/core.ts'
import type { Call } from '../core/rpc/responder.ts'
import type { Awaiter } from './awaiters.ts'

/** What the context of a running handler has for this. */
interface Marked {
  readonly awaiter: Awaiter | undefined
}

/** Whether this member still waits for the answer to the call. */
export function isAwaitedBy(call: Call | undefined, member: string | undefined): boolean {
  if (call === undefined || call.message.kind === 'send') return false
  const { caller, sequence } = call
  return !caller.isClient && caller.name === member && caller.pending.get(sequence) === call
}

/** The running handlers for whose answers this member waits. */
export function handlersAwaitedBy(core: Core, member: string): Set<Awaiter | undefined> {
  const calls = [...core.inbound.callers()].flatMap(({ name, pending }) =>
    name === member ? pending.all() : [],
  )
  const running = calls.filter((call) => call.ticket !== undefined && isAwaitedBy(call, member))
  return new Set(running.map(({ ticket }) => (ticket as Marked).awaiter))
}
