/**
 * Which kind of socket a test runs with. This file loads no ava, which would end programs such as the proof.
 */

import type { ExecutionContext } from 'ava'
import type { SocketKind } from '../../src/index.ts'

export const withDirectSockets = new WeakSet<ExecutionContext>()

/** For runs with a kind for each end: that of the node "alpha", and that of all others. */
export const socketPairs = new WeakMap<ExecutionContext, readonly SocketKind[]>()

/** The option for this run; empty for the default. */
export function socketsOf(t: ExecutionContext, name?: string): { readonly sockets?: SocketKind } {
  if (socketPairs.has(t)) return { sockets: socketPairs.get(t)[name === 'alpha' ? 0 : 1] }
  return withDirectSockets.has(t) ? { sockets: 'direct' } : {}
}
