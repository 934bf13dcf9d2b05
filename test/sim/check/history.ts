/**
 * The timestamped operations of a workload and their outcomes, which are the input of the checkers. The
 * history is recorded outside the nodes, so that a bug in a node's own bookkeeping cannot mislead a checker.
 */

import type { ErrorCode, Outcome } from '../../../src/errors.ts'
import type { PeerState } from '../../../src/node/api/views.ts'
import type { Disorder, Incident, Remains } from '../../../src/sim/incident-log.ts'

/** The kind of an operation. */
export type OperationKind = 'request' | 'send' | 'broadcast'

/** How an operation ended for its caller. */
export type Settlement =
  | { readonly kind: 'reply'; readonly id: string; readonly by: string }
  | { readonly kind: 'receipt' }
  | {
      readonly kind: 'tally'
      readonly ok: boolean
      readonly expected: number
      /** The peers that acknowledged, each with the operation id in its reply. */
      readonly acked: readonly { readonly peer: string; readonly id: string }[]
      readonly missing: readonly { readonly peer: string; readonly reason: string }[]
    }
  | {
      readonly kind: 'error'
      readonly code: ErrorCode | 'UNKNOWN_ERROR'
      readonly outcome: Outcome
      readonly safeToRetry: boolean
      readonly text: string
    }

/** A caller started an operation. */
export interface Asked {
  readonly kind: 'asked'
  readonly atMs: number
  /** Assigned by the workload, unique in the history, and sent in the body. */
  readonly id: string
  readonly operation: OperationKind
  readonly caller: string
  /** The target nodes; for a broadcast, all other members. */
  readonly callees: readonly string[]
  /** The total time allowed for the operation, in milliseconds. */
  readonly deadlineMs: number
  /** The time allowed if the caller had not planned to abort the operation. Default: `deadlineMs`. */
  readonly wholeMs?: number
  readonly idempotent: boolean
  /** True if the body may be sent in chunks, in which case later messages may overtake it. */
  readonly isLarge?: boolean
}

/** An operation settled at its caller. */
export interface Settled {
  readonly kind: 'settled'
  readonly atMs: number
  readonly id: string
  readonly settlement: Settlement
}

/** A handler began to run. */
export interface Handled {
  readonly kind: 'handled'
  readonly atMs: number
  readonly id: string
  readonly callee: string
  readonly incarnation: number
  /** The sender, as reported to the handler. */
  readonly caller: string
}

/** A handler returned or threw. */
export interface Finished {
  readonly kind: 'finished'
  readonly atMs: number
  readonly id: string
  readonly callee: string
  readonly incarnation: number
}

/** A node reported that its link to a peer changed: up, down, reset or refused. */
export interface LinkChanged {
  readonly kind: 'link'
  readonly atMs: number
  readonly name: string
  readonly peer: string
}

/** A sample of a node's `NodeStatus.pending`. */
export interface Counted {
  readonly kind: 'counted'
  readonly atMs: number
  readonly name: string
  readonly pending: number
}

/** A snapshot of a node's view of itself and its peers. */
export interface Saw {
  readonly kind: 'saw'
  readonly atMs: number
  readonly name: string
  /** The node's own incarnation, if recorded. */
  readonly incarnation?: number
  readonly peers: readonly {
    readonly name: string
    readonly state: PeerState
    readonly incarnation?: number | undefined
  }[]
  /** The number of large bodies in transit to or from the node. */
  readonly transfers: number
}

export type HistoryEntry = Asked | Settled | Handled | Finished | LinkChanged | Counted | Saw

/** Everything that happened in one simulation, as observed from outside the nodes. */
export interface History {
  readonly names: readonly string[]
  readonly entries: readonly HistoryEntry[]
  readonly incidents: readonly Incident[]
  /** The periods in which the network reordered messages. Default: none. */
  readonly disorders?: readonly Disorder[]
  /** The resources that closed nodes still held, if recorded. */
  readonly remains?: readonly Remains[]
  /** The virtual time at which the history was taken. */
  readonly endMs: number
}
