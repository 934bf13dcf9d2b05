/**
 * Runs user code outside the current AsyncLocalStorage context (V15). One event-loop turn serves many
 * requests, so the current context may belong to an unrelated request.
 */

import { AsyncResource } from 'node:async_hooks'
import { types } from 'node:util'

/** Created at module load, because a node may be created inside a request's context. */
const root = new AsyncResource('zmqnet')
// Keeps test runners from reporting the resource as an open handle. It remains usable.
root.emitDestroy()

export function detached<Args extends unknown[], Result>(
  run: (...args: Args) => Result,
  ...args: Args
): Result {
  // Use a fresh scope, so that an `enterWith` does not leak into the next callback.
  return root.runInAsyncScope(newScope).runInAsyncScope(run, undefined, ...args)
}

/** Like `detached` at half the cost, for an already detached loop that calls user code for each item. */
export function inOwnScope<Item, Result>(run: (item: Item) => Result, item: Item): Result {
  return newScope().runInAsyncScope(run, undefined, item)
}

function newScope(): AsyncResource {
  return new AsyncResource('zmqnet')
}

/**
 * Handles the rejection of a user's async callback whose result nobody awaits, which would end the process.
 * Other thenables are left alone, because some query builders run when they are awaited.
 */
export function catchRejection(result: unknown, onError: (error: unknown) => void = () => {}): void {
  if (types.isPromise(result)) result.catch(onError)
}
