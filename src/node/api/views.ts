/**
 * What a node shows of itself and of its mesh.
 */

import type { ProblemReason } from '../../errors.ts'
import type { LanView } from '../../lan/api.ts'
import type { BodyValue } from './messages.ts'

/**
 * alive: heard recently. suspect: not heard for a while. dead: presumed dead, but still probed. left: said
 * goodbye.
 */
export type PeerState = 'alive' | 'suspect' | 'dead' | 'left'

/** What this node knows about a member. Ages and durations are in milliseconds. */
export interface PeerView {
  readonly name: string
  /** "host:port", or an address such as "ipc:///run/bravo". */
  readonly address: string
  /** All its addresses, in the order in which peers dial them. */
  readonly addresses: readonly string[]
  /** The verbs that it handles. */
  readonly handles: readonly string[]
  /** What it announces to all members, by key. */
  readonly announced: Readonly<Record<string, BodyValue>>
  /** What its owner says about it, such as its zone. */
  readonly labels: Readonly<Record<string, string>>
  /** Its version of zmqnet; undefined before it has greeted this node. */
  readonly version: string | undefined
  readonly state: PeerState
  /** Whether its event loop is slow while its process still responds. */
  readonly busy: boolean
  /** Whether it has been silent for 20 ticks (10 s) while its process still responds. It is busy as well. */
  readonly hung: boolean
  /**
   * Whether its process is known to have ended: its address refused a connection, or another node answered
   * there. It stays so until the member is heard again. Absent in the status of a node before 0.7.
   */
  readonly ended?: boolean
  /** The state of our own link to it: open, in the handshake, down, or refused by the peer. */
  readonly link: 'open' | 'greeting' | 'down' | 'refused'
  /**
   * Why our own link to it is not open, and how long ago this was last observed; undefined while it is open.
   * The text is for people, and begins with the reason. The status of another node has no `reason`.
   */
  readonly problem:
    | { readonly reason?: ProblemReason; readonly text: string; readonly agoMs: number }
    | undefined
  /** The last measured round trip on the link; undefined before the first. */
  readonly rttMs: number | undefined
  /** Its current incarnation; undefined when we never connected to it. */
  readonly incarnation: number | undefined
  /** The time since we last heard from it; undefined when we never did. */
  readonly lastSeenMs: number | undefined
  /** How often the link went down, and the longest and the total time that it was down. */
  readonly outages: { readonly count: number; readonly longestMs: number; readonly totalMs: number }
  /** How long the link has been open without interruption; undefined while it is not open. */
  readonly openMs: number | undefined
  /** Whether our link to it is open and encrypted, as in secure mode. */
  readonly encrypted: boolean
  /** Whether it has proven its name on our link. Always false in plain mode. */
  readonly proven: boolean
  /** @deprecated `address` says it. Undefined while the link is not open. */
  readonly transport?: 'tcp' | 'ipc' | undefined
}

/** Counters since the start of the node. */
export interface Counters {
  /** Messages that were given to the transport, including heartbeats. */
  readonly sent: number
  readonly received: number
  /** Messages that were dropped from a queue before they were sent. The sender of each got an error. */
  readonly dropped: number
  /** ZeroMQ messages. Each contains many of our messages. */
  readonly framesSent: number
  readonly framesReceived: number
  /** Messages from peers that broke the protocol. */
  readonly violations: number
  /** Names that were claimed without the proof that secure mode requires. */
  readonly impostors: number
  /** Attempts after the first. */
  readonly retries: number
  /** Links that were reset because an attempt got no response. */
  readonly resets: number
  /** Messages for which a handler of this node ran. */
  readonly handled: number
  /** Messages that this node published on topics. */
  readonly published: number
}

/** A node that a member named, and that has not greeted this node. It is not a member. */
export interface IntroducedView {
  readonly name: string
  readonly address: string
  /** The member that named it. */
  readonly by: string
  /** Why it does not answer; empty before the first dial has failed. */
  readonly problem: string
}

/** An address that may lead to any member. */
export interface SeedView {
  readonly address: string
  /**
   * Where it came from: the settings of the node, another node in the local network, or the greeting of
   * another process with the same name.
   */
  readonly source: 'settings' | 'lan' | 'greeting'
  /** The node that answered last; empty when none did. It may be this node itself. */
  readonly answeredBy: string
  /** Why the last dial failed; empty when it did not fail. */
  readonly problem: string
}

/** A party that a node has refused. */
export interface RefusedView {
  /** The name that it claimed; undefined when it had no invitation to a secure mesh. */
  readonly name: string | undefined
  /** Where it came from, as in the log. */
  readonly connection: string
  readonly text: string
  /** Milliseconds since the last time. */
  readonly agoMs: number
}

/** What happened at a node. */
export interface EventView {
  /** The text of the log, without the stack of an error. */
  readonly text: string
  /** Milliseconds since it happened. */
  readonly agoMs: number
}

/** The state of a node. */
export interface NodeStatus {
  readonly name: string
  /** Why this node is not in its mesh, because another process has its name; else empty. */
  readonly problem: string
  /** The wall clock of its machine, in milliseconds since 1970. */
  readonly timeMs: number
  readonly network: string
  readonly address: string
  /** The kind of its sockets. Nodes before 0.4 always use libzmq. */
  readonly sockets?: 'libzmq' | 'direct'
  readonly incarnation: number
  readonly uptimeMs: number
  readonly peers: readonly PeerView[]
  readonly introduced: readonly IntroducedView[]
  readonly seeds: readonly SeedView[]
  /** Undefined without the option `discover`. */
  readonly lan: LanView | undefined
  /** The last parties that this node refused: at most 32, the newest last. */
  readonly refused: readonly RefusedView[]
  /** The last events that are in its log at the level "info" or above: at most 32, the newest last. */
  readonly events: readonly EventView[]
  /**
   * The number of unfinished operations: requests and one-way messages that wait for their outcome, each
   * request of a broadcast, and running handlers. The handler that returns this status to a remote caller
   * does not count.
   */
  readonly pending: number
  /** The number of large bodies that are being sent or received. */
  readonly transfers: number
  readonly counters: Counters
  /** @deprecated Use `address`. */
  readonly endpoint?: string
}

/** A party that is connected to a node in secure mode. */
export interface Connected {
  readonly name: string
  /** The name in its invitation, such as "worker-*". */
  readonly invitation: string
  /** When that was issued, in milliseconds since 1970. */
  readonly issued: number
}

/** What the members say about a revocation. */
export interface RevokeResult {
  /** The members that know it now. */
  readonly told: readonly string[]
  /** The members that did not answer. They learn it from the others. */
  readonly missing: readonly { readonly peer: string; readonly text: string }[]
  /** The parties with a revoked name that are still connected, because their invitations are valid. */
  readonly connected: readonly Connected[]
}

/** What a member says about saving a revocation for its next start. */
export interface SaveReceipt {
  readonly peer: string
  /** Why it could not. Absent when it has saved it. */
  readonly problem?: string
}

/** The reply to a revocation that asks for receipts. Members of 0.2 give none. */
export interface RevokeAnswer extends Omit<RevokeResult, 'connected'> {
  readonly connected: readonly (Connected | SaveReceipt)[]
}
