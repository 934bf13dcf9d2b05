/**
 * The interface between a node and the network: connections that carry whole messages of one or two frames.
 * real-transport.ts implements it with real sockets, and the simulator with a simulated network.
 *
 * A transport promises only this: a message that it reports as `sent` may still be lost, and a message that
 * it reports as `full` or `gone` was certainly not sent. It never calls the listener from inside a call of
 * the node, but always in a later turn.
 */

import type { ConnectionId } from '../base/ids.ts'
import type { KeyPair, PublicKey } from '../base/keys.ts'
import type { ProblemReason } from '../errors.ts'

/**
 * Why a dialed connection went down or could not be made.
 *
 * `closed`: the connection was up and ended. `refused`: nobody listens at the address. `unreachable`: nothing
 * answered a probe, not even the operating system at the address.
 *
 * `silent`: the other process did not answer a probe, or a dial failed in a way that proves nothing about the
 * peer. Examples are a timeout, a missing route, an unknown host name, a server that is no ZeroMQ peer, and a
 * refused key: another process may be using the address of the peer.
 */
export type DownCause = 'closed' | 'refused' | 'silent' | 'unreachable'

/**
 * Why there is no connection, as text for people; a `DownCause` says what that proves about the peer.
 * `refused`: nobody listens at the port. `no answer`: the network drops the packets, or the process is
 * stopped. `no route`: this machine cannot reach the address. `slow lookup`: the name server does not answer.
 * `no handshake`: the other end belongs to another mesh, has another key than the dialed one, or is no peer.
 */
export type DownReason = Extract<ProblemReason, 'closed' | 'refused' | 'slow lookup' | `no ${string}`>

/**
 * `sent`: handed over. `full`: the peer accepts no more now; try again later. `gone`: the connection has
 * ended.
 */
export type SendResult = 'sent' | 'full' | 'gone'

/**
 * What shows a probe that a process lives. `greeting`: its first byte, which the thread of libzmq sends.
 * `connection`: that its system accepts a connection. A process with direct sockets can show no more while
 * its event loop is blocked.
 */
export type SignOfLife = 'greeting' | 'connection'

/** What a transport reports. */
export interface TransportListener {
  /**
   * A dialed connection is ready for messages, for the first time or again. `serverKey` is the key that the
   * other end has proved, in a secure transport.
   */
  up(connection: ConnectionId, serverKey?: PublicKey): void
  /** A dialed connection went down, or another attempt to make it failed. The transport continues to dial. */
  down(connection: ConnectionId, cause: DownCause, reason: DownReason): void
  /**
   * No address of a dialed connection answered in this round. `reason` belongs to the last one. The transport
   * begins another round.
   */
  allFailed?(connection: ConnectionId, reason: DownReason): void
  /**
   * A message arrived. `connection` is a dialed or an inbound connection. The first message of an inbound
   * connection is also the first report of that connection. A message usually has one or two frames; a
   * hostile peer may send any number of frames, also none.
   */
  receive(connection: ConnectionId, frames: readonly Uint8Array[]): void
  /**
   * The second and last frame of a message begins to arrive. Returns the memory into which it may be read,
   * if it has a place. `receive` follows as usual. Never throws.
   */
  placeFor?(connection: ConnectionId, first: Uint8Array, bytes: number): Buffer | undefined
  /**
   * An error that belongs to no message. `text` is a sentence for the log. `isOfAddress`: the dialed address
   * does not lead to the peer, because the handshake fails there or its host name does not exist.
   */
  fault(connection: ConnectionId | undefined, text: string, isOfAddress?: boolean): void
  /**
   * An unknown peer at this address was rejected: it dialed this node without the gate key. libzmq itself
   * rejects peers that do not use CURVE or do not know our key, and does not report them.
   */
  stranger?(address: string): void
  /**
   * Whether this inbound connection belongs to a member. The transport never forgets it to make room for
   * others.
   */
  isMember?(connection: ConnectionId): boolean
  /**
   * Whether data of the peer of this dialed connection has arrived lately, on any connection. That overrules
   * a failed probe, whose packets wait behind the data on a slow link. With `isDeaf`, only data counts that
   * shows that the peer receives ours.
   */
  hasFlowed?(connection: ConnectionId, withinMs: number, isDeaf: boolean): boolean
  /** The last round trip of a message on this dialed connection, if one was measured. */
  roundTripMs?(connection: ConnectionId): number | undefined
}

/**
 * What makes a transport secure (protocol.md, J3): every connection uses CURVE. Everybody dials with the gate
 * key, and a node admits no other key. Who the dialer is, the greeting proves.
 */
export interface TransportKeys {
  readonly gate: KeyPair
  /** With this pair, the node listens. */
  readonly own: KeyPair
}

/** Carries messages of frames between processes. */
export interface Transport {
  /**
   * How many connections the event loop has accepted. Node.js accepts only one in each turn, so while this
   * grows, more may wait. Absent where a thread accepts them.
   */
  readonly acceptedCount?: number | undefined
  /** How many file descriptors the process may have. Absent where connections take none. */
  readonly descriptorLimit?: () => number
  /** Closes a dialed connection or its attempt, without `down`, and dials the next address after `ms`. */
  pause?(connection: ConnectionId, ms: number): void
  /**
   * Starts to accept connections. Returns the endpoint that was bound, with the real port in place of port 0.
   * The endpoint may have several ports, as in "tcp://127.0.0.1:3711,3264-3279": the first free one is bound.
   * Rejects with an Error that has a `code`: EADDRINUSE when the address is still in use after a second.
   *
   * The first message is delivered at the earliest one turn of the event loop after this resolves; messages
   * that arrive earlier wait.
   *
   * `dialedAt` is the address where peers dial this node. The transport reports a fault when its host name
   * leads to an address on which this node does not listen.
   */
  listen(endpoint: string, dialedAt?: string): Promise<string>
  /**
   * Opens a connection to one of the endpoints, which belong to the same peer. It continues to dial them in
   * turn, with backoff, until `hangUp`. Throws on an endpoint that can never work. In a secure transport, an
   * endpoint begins with the key of the peer: `KEY@tcp://host:port`. Without it, the peer must have our own
   * key.
   */
  dial(endpoints: readonly string[]): ConnectionId
  /**
   * The wrong party answered: closes the connection and dials the next address. After the last one of a
   * round, it reports `allFailed` and keeps the connection, because the party there may change its mind.
   */
  skip(connection: ConnectionId): void
  /** From the next dial on, a dialed connection uses these endpoints. */
  redirect(connection: ConnectionId, endpoints: readonly string[]): void
  /**
   * Closes the socket of the connection and dials again immediately, as in the Lazy Pirate pattern. The
   * transport does not report `down`, because the caller knows it. A pending send results in `gone`.
   */
  reset(connection: ConnectionId): void
  /**
   * Checks whether the process at the other end of an open connection still runs, even when its event loop is
   * blocked. If there is no answer, and no message arrives meanwhile, the connection goes down as `silent` or
   * `unreachable`; otherwise nothing is reported. With `isDeaf`, the other end does not receive our messages:
   * then a message that arrives meanwhile does not keep an unreachable connection up. The call does nothing
   * while a probe of this connection for the same `sign` is running, or when the connection is not up. `sign`
   * is `greeting` by default.
   */
  probe(connection: ConnectionId, isDeaf: boolean, sign?: SignOfLife): void
  /**
   * Ends a dialed connection for good, or releases an inbound one. Nothing can be sent on an inbound
   * connection after that until its other end sends again. If that happens soon, it has the same id; later it
   * may get a new one.
   */
  hangUp(connection: ConnectionId): void
  /**
   * Sends one message of one or two frames. Only one send may be pending on a connection. `done` is called
   * exactly once, during this call or later. The transport owns the frames from now on.
   */
  send(connection: ConnectionId, frames: readonly Uint8Array[], done: (result: SendResult) => void): void
  /** The address of the other end where known: "tcp://127.0.0.1:7001", or "inbound 17". */
  describe(connection: ConnectionId): string
  /** Closes everything; pending sends result in `gone`. The listener gets no calls afterwards. */
  close(): Promise<void>
}

/** Makes a transport that reports to `listener`, a secure one if there are `keys`. */
export type TransportFactory = (listener: TransportListener, keys?: TransportKeys) => Transport
