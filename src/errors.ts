/**
 * The error class of zmqnet. `code` is stable and meant for programs; the message is meant for people.
 * `safeToRetry` says whether the caller may retry the operation.
 */

/**
 * How an operation ended. `not-sent`: it was not fully sent, so no handler ran. `unknown`: a handler may or
 * may not have run. `delivered`: the peer received it. `handled`: a handler ran to completion. `rejected`:
 * the peer refused it, and no handler ran.
 */
export type Outcome = 'not-sent' | 'unknown' | 'delivered' | 'handled' | 'rejected'

/** The stable error codes. docs/reference/errors.md explains each code and what to do about it. */
export type ErrorCode =
  | 'CONFIG' // the peers file or an option is invalid; the message lists all errors
  | 'INVALID_ARGUMENT' // the call can never succeed: an unknown peer, a body that cannot be encoded
  | 'NOT_SENT' // the peer could not be reached in time, so nothing was handled
  | 'QUEUE_FULL' // too many messages are queued for this peer; nothing was sent
  | 'TIMEOUT' // sent, but no answer came by the deadline
  | 'PEER_RESTARTED' // sent, but the peer restarted or forgot the request before it answered
  | 'PEER_DOWN' // sent, but the peer stopped or died before it answered
  | 'UNKNOWN_VERB' // the peer has no handler for the verb
  | 'NO_PROVIDER' // no live member handles the verb
  | 'INVALID_BODY' // the body does not match the schema of the handler, or cannot be read
  | 'HANDLER_FAILED' // the handler threw; `remote` has the error
  | 'OVERLOADED' // the peer has reached its limit of running handlers
  | 'EXPIRED' // the deadline passed before the peer started the handler
  | 'FORGOTTEN' // the peer received this request before and no longer has its reply
  | 'NOT_ALLOWED' // this node or client may not use the verb at the peer
  | 'REJECTED' // the peer refused for another reason; the message names it
  | 'ABORTED' // the caller's signal aborted
  | 'TOO_LARGE' // a body above the limit
  | 'ADDRESS_IN_USE' // another process uses the address of the node
  | 'REFUSED' // the peer refused this node's handshake
  | 'NAME_TAKEN' // another running process has the name of this node
  | 'CLOSED' // the node is closing or closed
  | 'NO_STORE' // no member serves a store
  | 'STORE_CONFLICT' // the mesh has two stores, or a different one than `storeId` specifies
  | 'STORE_UNAVAILABLE' // the store or its members do not answer; this may be transient
  | 'STORE_FAILED' // the store needs an operator: a full disk, a newer format, wrong credentials
  | 'STORE_DAMAGED' // a stored value does not match its checksum
  | 'LOCK_BUSY' // the lock did not become free within `wait`
  | 'LOCK_LOST' // the lock is no longer held

/**
 * Why a node cannot reach another node, or refuses it. Every problem text starts with one of these reasons,
 * optionally followed by a sentence: "refused", or "network: This is...".
 */
export type ProblemReason =
  | 'closed'
  | 'refused'
  | 'no answer'
  | 'no such host'
  | 'slow lookup'
  | 'no route'
  | 'no handshake'
  | 'no socket'
  | 'closing'
  | 'expired'
  | 'itself'
  | 'left'
  | 'malformed'
  | 'name-taken'
  | 'network'
  | 'not-proven'
  | 'revoked'
  | 'too-many-sessions'
  | 'version'
  | 'wrong-node'

/** A handler's error as the caller receives it. The stack and all other fields are not transmitted. */
export interface RemoteError {
  readonly message: string
  /** The `name` of the thrown error, such as "TypeError". Absent for a plain Error. */
  readonly name?: string
  readonly code?: string | number
  /** The `status` or `statusCode` of the thrown error. A numeric one takes precedence. */
  readonly status?: number | string
  /** The `data` of the thrown error, encoded like a body. At most 32 KiB. */
  // biome-ignore lint/suspicious/noExplicitAny: data of the user's own shape, like a body
  readonly data?: any
  /** `{ name, code }` of the first cause from the system, TLS or undici, as for "fetch failed". */
  // biome-ignore lint/suspicious/noExplicitAny: an Error, whose `cause` is unknown, must fit this type
  readonly cause?: any
}

/** One reason why a body does not match its schema. */
export interface BodyIssue {
  /** The keys and indexes that lead to the field. Empty for the body itself. */
  readonly path: readonly (string | number)[]
  readonly message: string
}

/** The constructor arguments of `ZmqnetError`. */
export interface ErrorDetails {
  readonly code: ErrorCode
  /** A sentence without a final period. It names the action and the current value. */
  readonly message: string
  /** How the operation ended. The default is `not-sent`. */
  readonly outcome?: Outcome
  /** True if the call can be retried without the risk that its handler runs twice. */
  readonly safeToRetry?: boolean
  /** The peer of the operation. */
  readonly peer?: string
  /** Why a client cannot reach its node. */
  readonly problem?: string
  /** The code of the error that a remote handler threw. */
  readonly remoteCode?: string
  /** The error that a remote handler threw. */
  readonly remote?: RemoteError
  /** Why the store has no capacity for a write. */
  readonly noRoom?: string
  /** Why the body does not match its schema. */
  readonly issues?: readonly BodyIssue[]
  readonly cause?: unknown
}

/** The class of all errors that zmqnet reports. */
export class ZmqnetError extends Error {
  override readonly name = 'ZmqnetError'
  /** The stable error code, for programmatic handling. */
  readonly code: ErrorCode
  /** How the operation ended. */
  readonly outcome: Outcome
  /** True if the call can be retried without the risk that its handler runs twice. */
  readonly safeToRetry: boolean
  /** The peer of the operation, if there is one. */
  readonly peer: string | undefined
  /**
   * Why a client cannot reach its node. Starts with a `ProblemReason`: "refused", "no such host", "revoked:
   * the certificate of..."
   */
  readonly problem: string | undefined
  /** With HANDLER_FAILED: the message, code, status and data of the error that the handler threw. */
  readonly remote: RemoteError | undefined
  /** The code of the error that a remote handler threw, as a string, if it had one. */
  readonly remoteCode: string | undefined
  /** With STORE_FAILED: why the store has no capacity for a write, and the remedy. */
  declare readonly noRoom?: string
  /** With INVALID_BODY: the first 100 issues that the handler's schema has found. */
  declare readonly issues?: readonly BodyIssue[]

  /**
   * Also true for the errors of another copy of zmqnet: the node of `serve --load` has the command's own.
   * @internal
   */
  static override [Symbol.hasInstance](value: unknown): boolean {
    const isError = Object.prototype.toString.call(value) === '[object Error]'
    const isCopy = isError && (value as Error).name === 'ZmqnetError' && 'outcome' in (value as Error)
    // This class must not name itself, or esbuild renames it.
    // biome-ignore lint/complexity/noThisInStatic: a subclass inherits this method
    const isBase = Object.hasOwn(this, Symbol.hasInstance)
    // biome-ignore lint/complexity/noThisInStatic: a subclass keeps the usual check
    return (isCopy && isBase) || Function.prototype[Symbol.hasInstance].call(this, value)
  }

  constructor(details: ErrorDetails) {
    super(details.message, details.cause === undefined ? undefined : { cause: details.cause })
    this.code = details.code
    this.outcome = details.outcome ?? 'not-sent'
    this.safeToRetry = details.safeToRetry ?? (this.outcome === 'not-sent' || this.outcome === 'rejected')
    this.peer = details.peer
    this.problem = details.problem
    this.remote = details.remote
    this.remoteCode = details.remoteCode
    if (typeof details.noRoom === 'string') this.noRoom = details.noRoom
    if (Array.isArray(details.issues)) this.issues = details.issues
  }
}
