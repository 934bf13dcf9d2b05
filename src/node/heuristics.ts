/**
 * The single hook for detecting shutdown deadlocks in programs that await `close()` in a handler without
 * `background`, or that call back without `context.call`. compat/heuristics/ implements it on a best-effort
 * basis. If a deadlock goes undetected, the program waits for itself until the drain ends.
 */

import type { PeerOperations, PendingRequest } from '../core/rpc/pending-request.ts'
import type { IncomingCall } from '../core/rpc/responder.ts'
import type { PeerView } from './api/views.ts'
import type { CallOperations } from './calls/operations.ts'
import type { CoreDriver } from './runtime/driver.ts'

export interface Heuristics {
  /** Called when the node starts waiting for its accepted work. */
  beginDrain(drainMs: number): void
  /** The current, bounded extension of the drain, which gives a possible callback time to run. */
  readonly extraDrainMs: number
  endDrain(): void

  /** Awaited by each `close()` call without `background`. Settles after `endDrain`. */
  watchClose(): Promise<void> | undefined
  /** Records a `for await` loop over the subscription `reader`. Must be called from within `begin`. */
  noteLoop(reader: object, begin: () => unknown, kind: 'subscription' | 'group'): void
  /** True if the loop over `reader`, or the handler that `handling` waits for, is awaiting `close()`. */
  awaitsClose(reader: object, handling: Promise<unknown> | undefined, closingMs: number): boolean

  /** Finds the incoming call whose handler is awaiting this outgoing operation. */
  callThatAwaits(operation: PendingRequest): Promise<IncomingCall | undefined> | undefined
  /** Asks a closing peer to admit the operations it rejected, because one of them may be a callback. */
  seekAdmission(to: PeerOperations): Promise<void> | undefined
  /** True if this closing node admits the operations of `from` that it rejected, up to `sequence`. */
  admit(from: string, sequence: number): boolean

  /** True if the seeds may have just restarted, so a closing publisher may not know all its subscribers. */
  seedsMayHaveRestarted(mesh: MeshSeen, hasSubscriber: boolean): boolean
}

/** The subset of `Host` that `seedsMayHaveRestarted` reads. */
export interface MeshSeen {
  readonly now: number
  readonly wallNow: number
  readonly firstLinkAt: number
  seeds(): readonly PeerView[]
  peers(): readonly PeerView[]
}

/** The internals of the node or client that the heuristics use. */
export interface HeuristicsDeps {
  readonly driver: CoreDriver
  readonly operations: CallOperations
}

export interface AcceptsHeuristics {
  /** Installs the heuristics. Must be called before the node or client is returned to the program. */
  useHeuristics(make: (deps: HeuristicsDeps) => Heuristics): void
}

export const NO_HEURISTICS: Heuristics = {
  beginDrain() {},
  extraDrainMs: 0,
  endDrain() {},
  watchClose: () => undefined,
  noteLoop() {},
  awaitsClose: () => false,
  callThatAwaits: () => undefined,
  seekAdmission: () => undefined,
  admit: () => false,
  seedsMayHaveRestarted: () => false,
}
