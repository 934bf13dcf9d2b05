/**
 * Recognizes an operation that serves the draining work of the node to which it goes (E5). It must not wait
 * for the restart of that node, because that node waits for it.
 *
 * The methods of a context say which call they serve. Those of the node cannot, so a handler whose caller is
 * closing runs in an AsyncLocalStorage. That slows all promises on Node.js 20, so it is on only meanwhile.
 */

import { AsyncLocalStorage } from 'node:async_hooks'
import type { Call } from '../core/rpc/responder.ts'

const storage = new AsyncLocalStorage<Call>()
let runningCount = 0

export function runForDrainingCaller<Result>(call: Call, run: () => Result): Promise<Result> {
  runningCount += 1
  return new Promise<Result>((resolve) => resolve(storage.run(call, run))).finally(() => {
    runningCount -= 1
    if (runningCount === 0) storage.disable()
  })
}

/** The call of a closing member whose handler runs now. */
export function drainingCall(): Call | undefined {
  return runningCount === 0 ? undefined : storage.getStore()
}

/** Whether this member still waits for the answer to the call. */
export function isAwaitedBy(call: Call | undefined, member: string | undefined): boolean {
  if (call === undefined || call.message.kind === 'send') return false
  const { caller, sequence } = call
  return !caller.isClient && caller.name === member && caller.pending.get(sequence) === call
}
