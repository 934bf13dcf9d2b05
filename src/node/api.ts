/**
 * The public API in types: what a node and a client can do, their results and their events. The classes
 * behind these interfaces are not exported. Services and topics have an api.ts of their own.
 */

import type { MessageHeaders } from '../core/wire/headers.ts'
import type { RefuseReason } from '../core/wire/messages.ts'
import type { Outcome } from '../errors.ts'
import type { DownReason } from '../transport/transport.ts'

export type { MessageHeaders } from '../core/wire/headers.ts'

/**
 * Why a node does not reach another, or refuses it. The text of each problem begins with it, also when a
 * sentence follows: "refused", or "network: This is...".
 */
export type ProblemReason = DownReason | RefuseReason

/**
 * A body: any value that msgpack supports. Uint8Array and Buffer are sent as they are; undefined is an empty
 * body. A bigint has at most 64 bits, and arrives as a number when its absolute value is at most 2^53.
 * Instances of classes and objects with `toJSON` travel as in JSON, but dates, bytes and arrays always stay
 * what they are. A Map, Set, Error, RegExp or other typed array is an error, and so is a function in plain
 * data.
 */
// biome-ignore lint/suspicious/noExplicitAny: a body is data of the user's own shape, on both sides
export type BodyValue = any

/** Receives log lines. Loggers of winston and pino fit, and so does the console. */
export interface Logger {
  debug(message: string): void
  info(message: string): void
  warn(message: string): void
  error(message: string): void
}

/** What a handler knows about its message. */
export interface HandlerContext {
  /** The name of the peer or client that sent it, as identified by its connection. */
  readonly from: string
  readonly verb: string
  /**
   * The kind of message. A call or a broadcast expects a reply, a send does not. A message comes from a
   * client.
   */
  readonly kind: 'call' | 'broadcast' | 'send' | 'message'
  /** The `headers` of the sender; empty when it gave none. */
  readonly headers: MessageHeaders
  /**
   * The id of the call, when it is `idempotent` or its caller has set one. It is the same in all attempts and
   * at all nodes, so a handler can recognize work that it has done before.
   */
  readonly id: string | undefined
  /** The client for which the node `from` makes this call, as this node says. */
  readonly client: string | undefined
  /** 1 for the first attempt. A higher number means that earlier attempts got no reply. */
  readonly attempt: number
  /** Milliseconds until the caller stops waiting for the reply; Infinity for a send. */
  readonly remainingMs: number
  /** Aborts when the caller cancels, when the deadline passes, or when the node closes. */
  readonly signal: AbortSignal
  /** Like the method of the node, but the deadline and the signal of this message also limit the new call. */
  call(verb: string, body?: BodyValue, options?: CallOptions & Partial<Recipient>): Promise<BodyValue>
  /** @deprecated Use `call(verb, body, { to: peer })`. */
  request(peer: string, verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue>
  /** Like the method of the node, but the deadline and the signal of this message also limit the new one. */
  send(verb: string, body: BodyValue, options: SendOptions & Recipient): Promise<Receipt>
  /**
   * Like the method of the node, but the deadline and the signal of this message also limit the broadcast.
   */
  broadcast(verb: string, body?: BodyValue, options?: BroadcastOptions): Promise<BroadcastResult>
}

/** Handles a message. Its return value is the reply. When it throws, the caller gets HANDLER_FAILED. */
export type Handler = (body: BodyValue, context: HandlerContext) => BodyValue | Promise<BodyValue>

/** The progress of a large body. */
export interface Progress {
  /** `out`: our body, as the peer confirms its chunks. `in`: the body of the reply, as its chunks arrive. */
  readonly direction: 'out' | 'in'
  readonly bytes: number
  readonly totalBytes: number
}

/** Who receives a message. */
export interface Recipient {
  /** The name of a peer. */
  readonly to: string
}

/** The options of a call. */
export interface CallOptions {
  /**
   * Short texts for the handler, which reads them in `context.headers`. At most 4 KiB in total, names
   * included.
   */
  readonly headers?: MessageHeaders
  /**
   * Milliseconds for each attempt. Default 2500. A low value repeats slow calls without need; a high value
   * detects losses late. A call that waits for a connection uses no attempt.
   */
  readonly timeout?: number
  /** Attempts after the first. Default 3. */
  readonly retries?: number
  /** Milliseconds for the whole call. Default timeout x (retries + 1). */
  readonly deadline?: number
  /** Cancels the call, also at the peer. Its reason is the `cause` of the error. */
  readonly signal?: AbortSignal
  /**
   * Whether the handler may run again, when nobody knows whether it ran before: in a new incarnation of the
   * peer or, without `to`, at another member. Default false.
   */
  readonly idempotent?: boolean
  /**
   * The `context.id` of the call, such as the id of a job. Default: a new one if the call is `idempotent`,
   * else none.
   */
  readonly id?: string
  /**
   * Without `to`: milliseconds to wait while no live member handles the verb. Then the call fails with
   * NO_PROVIDER. Default 1000.
   */
  readonly wait?: number
  /**
   * What to do while the peer is known to be down. `wait` (default): wait until it returns or the deadline
   * passes; after a peer said goodbye, wait at most 5 s. `fail`: fail at once, with NOT_SENT, or with
   * PEER_DOWN when the message was already sent.
   */
  readonly whenDown?: 'wait' | 'fail'
  /**
   * Called with the progress of a body that is sent in chunks. These are bodies of more than 1 MiB, and
   * bodies of 512 KiB or more on a connection that is slow or busy. While chunks make progress, the timeout
   * of an attempt starts again with each of them. Errors that this function throws are ignored.
   */
  readonly onProgress?: (progress: Progress) => void
}

/** The options of a one-way message. */
export interface SendOptions {
  /**
   * Short texts for the handler, which reads them in `context.headers`. At most 4 KiB in total, names
   * included.
   */
  readonly headers?: MessageHeaders
  /**
   * Milliseconds to wait for the receipt, including the wait for the link and for free space in the queue.
   * After that, the message counts as not sent, or its outcome is unknown. Default 5000.
   */
  readonly timeout?: number
  /**
   * What to do while the peer is known to be down. `wait` (default): wait until it returns or the deadline
   * passes; after a peer said goodbye, wait at most 5 s. `fail`: fail at once, with NOT_SENT, or with
   * PEER_DOWN when the message was already sent.
   */
  readonly whenDown?: 'wait' | 'fail'
  /**
   * Cancels the message. If it still waits here, it is not sent; otherwise its outcome is unknown, because a
   * sent message cannot be recalled. The reason of the signal is the `cause` of the error.
   */
  readonly signal?: AbortSignal
  /**
   * Called with the progress of a body that is sent in chunks. Errors that this function throws are ignored.
   */
  readonly onProgress?: (progress: Progress) => void
}

/** The result of a one-way message: the peer's node has received it. */
export interface Receipt {
  readonly peer: string
  /** Always "delivered"; every other outcome is an error. */
  readonly outcome: Extract<Outcome, 'delivered'>
  readonly ms: number
}

/** The options of a broadcast, and the condition for its success. */
export interface BroadcastOptions {
  /**
   * Short texts for the handler, which reads them in `context.headers`. At most 4 KiB in total, names
   * included.
   */
  readonly headers?: MessageHeaders
  /** Milliseconds for each attempt. Default 2000. */
  readonly timeout?: number
  /** Attempts after the first, for peers that have not replied yet. Default 0. */
  readonly retries?: number
  /**
   * When to stop waiting: after replies of all expected peers (default), of this many, or of a majority. That
   * is more than half of the expected members, with this node counted: of 3 nodes, 1 other is enough. A
   * majority is not a quorum, because each side of a partition has its own once it has forgotten the other
   * side. Give a number when you need a fixed one.
   */
  readonly until?: 'all' | 'majority' | number
  /** Milliseconds for the whole broadcast. Default timeout x (retries + 1). */
  readonly deadline?: number
  /** Cancels the broadcast. Its reason is the `cause` of the error. */
  readonly signal?: AbortSignal
  /** The names of the peers that get the broadcast. Default: all that have not left. */
  readonly to?: readonly string[]
}

/** Why a peer is missing in a result. `not-awaited`: the condition in `until` was met before it replied. */
export type MissingReason = 'dead' | 'timeout' | 'refused' | 'not-sent' | 'not-awaited'

/** The result of a broadcast. `acked` and `missing` together are always exactly the expected peers. */
export interface BroadcastResult<Reply = BodyValue> {
  /** Whether the condition in `until` was met. */
  readonly ok: boolean
  /** The number of expected peers: those in `to`, or every peer that had not left at the start. */
  readonly expected: number
  readonly acked: readonly { readonly peer: string; readonly reply: Reply; readonly ms: number }[]
  readonly missing: readonly {
    readonly peer: string
    readonly reason: MissingReason
    readonly text: string
  }[]
  readonly ms: number
}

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
  /** The state of our own link to it: open, in the handshake, down, or refused by the peer. */
  readonly link: 'open' | 'greeting' | 'down' | 'refused'
  /**
   * Why our own link to it is not open, and how long ago this was last observed; undefined while it is open.
   * The text begins with a `ProblemReason`.
   */
  readonly problem: { readonly text: string; readonly agoMs: number } | undefined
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

/** The events of a node. */
export type NodeEvent =
  /** A node has greeted this node for the first time, or was added to the peers file. */
  | { readonly kind: 'member:joined'; readonly member: string }
  /** The addresses, labels or announced values of a member changed. */
  | { readonly kind: 'member:changed'; readonly member: string }
  /**
   * Another running process has the name of this node, at `holder`. Until that one ends, this node is out of
   * the mesh, and its calls fail with NAME_TAKEN.
   */
  | { readonly kind: 'name:taken'; readonly holder: string; readonly text: string }
  /** A member left, or it was dead for longer than `forget`. */
  | { readonly kind: 'member:forgotten'; readonly member: string }
  /** `lostMs`: how long it was not alive; undefined the first time. */
  | {
      readonly kind: 'peer:alive'
      readonly peer: string
      readonly incarnation: number | undefined
      readonly lostMs: number | undefined
    }
  | { readonly kind: 'peer:suspect'; readonly peer: string; readonly text: string }
  | { readonly kind: 'peer:dead'; readonly peer: string; readonly text: string }
  | { readonly kind: 'peer:left'; readonly peer: string }
  | { readonly kind: 'peer:busy'; readonly peer: string; readonly busy: boolean }
  /**
   * Silent for 20 ticks (10 s) while its process responds. Reported once. It is not dead: when it continues,
   * `peer:busy` reports that.
   */
  | { readonly kind: 'peer:hung'; readonly peer: string; readonly quietMs: number }
  /**
   * It does not read the messages that wait for it (clause L19). `queuedBytes` is the size of their queue.
   */
  | {
      readonly kind: 'peer:slow'
      readonly peer: string
      readonly slow: boolean
      readonly queuedBytes: number
    }
  | { readonly kind: 'peer:restarted'; readonly peer: string; readonly incarnation: number }
  /** `transport` is deprecated: the address of the peer says it. */
  | { readonly kind: 'link:up'; readonly peer: string; readonly transport?: 'tcp' | 'ipc' }
  /**
   * `closed`, `silent` (the process or the network does not respond), `reset` by this node, `restarted` or
   * `forgotten` by the peer.
   */
  | { readonly kind: 'link:down'; readonly peer: string; readonly cause: string }
  | { readonly kind: 'link:refused'; readonly peer: string; readonly reason: string; readonly text: string }
  | { readonly kind: 'link:reset'; readonly peer: string; readonly text: string }
  /** This node refused a node or client that connected with this name. */
  | {
      readonly kind: 'hello:refused'
      readonly name: string
      readonly connection: string
      readonly reason: string
      readonly text: string
    }
  | { readonly kind: 'violation'; readonly connection: string; readonly text: string }
  /**
   * This node refused a connection in secure mode. With `party`: it could not prove that name. Without: it
   * has no invitation to this mesh.
   */
  | {
      readonly kind: 'security:refused'
      readonly party: string | undefined
      readonly connection: string
      readonly text: string
    }
  /** The peers file was read again, and is now in effect. */
  | { readonly kind: 'peers:applied' }
  /** The peers file changed, but is wrong for this reason. The former settings stay in effect. */
  | { readonly kind: 'peers:invalid'; readonly text: string }
  /**
   * The handler of `verb` threw `error` for a message of `from`, or returned a value that cannot be sent. A
   * handler that stops because its signal aborted has not failed. With the kind `task`, it is the task of
   * this name that failed.
   */
  | {
      readonly kind: 'handler:failed'
      readonly verb: string
      readonly from: string
      readonly messageKind: HandlerContext['kind'] | 'task'
      readonly error: unknown
    }
  /**
   * A subscription to `filter` lacks messages of the publisher `from`. docs/topics.md explains the reasons.
   * Without numbers, it is not known which messages are missing, or whether there were any.
   */
  | {
      readonly kind: 'topic:gap'
      readonly filter: string
      readonly from: string
      readonly incarnation?: number
      readonly topic?: string
      readonly first?: number
      readonly last?: number
      readonly reason: 'expired' | 'evicted' | 'slow' | 'publisher-gone' | 'interrupted'
    }
  /**
   * No member handles a verb that this node needs, or fits the `where` of a task. The text has the reason.
   */
  | { readonly kind: 'service:missing'; readonly verb: string; readonly text: string }
  /** What was reported as missing is there again. */
  | { readonly kind: 'service:available'; readonly verb: string }
  | { readonly kind: 'events:lost'; readonly count: number }

/** The events for `on`. A listener misses no events, so it needs no `events:lost`. */
export type ListenedKind = Exclude<NodeEvent['kind'], 'events:lost'>

/** The event of one kind. */
export type EventOf<K extends NodeEvent['kind']> = Extract<NodeEvent, { kind: K }>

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

/** A node that was found in the local network. */
export interface LanNode {
  readonly name: string
  readonly network: string
  /** Where it answers, as a seed. */
  readonly address: string
}

/** The search in the local network. */
export interface LanView {
  /** The addresses of this machine in the networks where it searches. */
  readonly addresses: readonly string[]
  /** Why it cannot search; empty when it can. */
  readonly problem: string
  /** Milliseconds since a packet of another node arrived; undefined when none did. */
  readonly heardMs: number | undefined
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

/** The options of a node. */
export interface NodeOptions {
  /**
   * The name of the node, unique in the mesh. "worker-*" gets a unique ending. Default: the peer in the list
   * whose `host` is this machine; else the name of the machine with a unique ending. Give a name when others
   * call this node by it.
   */
  readonly name?: string
  /**
   * Members that this node expects: a path, or the list itself. Default: the path in PEERS_PATH, else none. A
   * node that is not in the list joins the others.
   */
  readonly peers?: string | PeersConfig
  /**
   * Addresses that may lead to any member, "host:port". One that answers is enough. A host name stands for
   * all its addresses. Default: those in the peers list. Without a list and seeds, and with `network`, nodes
   * on one machine find each other.
   */
  readonly seeds?: readonly string[]
  /**
   * The name of the mesh. Nodes of different networks never connect. Default: as in the list, else "zmqnet".
   */
  readonly network?: string
  /**
   * Whether to search the local network for nodes of the same `network`, which must be set. Others find this
   * node, too. Default false. It uses multicast, which routers do not forward, and many clouds and container
   * networks drop: use `seeds` there.
   */
  readonly discover?: boolean
  /**
   * Where others reach this node, "host:port", when it is not the address on which it listens: behind port
   * forwarding or a load balancer, for example. Several are tried in turn.
   */
  readonly advertise?: string | readonly string[]
  /** Short texts that all members see, such as the zone of the node. */
  readonly labels?: Readonly<Record<string, string>>
  /** Verbs that other members must offer. `ready` waits for them, and events report when one is missing. */
  readonly needs?: readonly string[]
  /**
   * How long a dead member is still expected back, in milliseconds. Default 600000. After that it is
   * forgotten. With a lower value, a member may come back as a new one after a long outage.
   */
  readonly forget?: number
  /**
   * Where to listen, when it differs from the address that peers dial: "host:port" or an endpoint. Port 0
   * takes a free port.
   */
  readonly bind?: string
  /**
   * true: human-readable lines on stderr. Or a logger of your own. With true and `console`, the `log_level`
   * of the peers list applies; any other logger has its own level. false (default): no log. Only a failed
   * handler of a one-way message causes a warning of the process, because nobody else gets the error.
   */
  readonly log?: boolean | Logger
  /** The shortest time between two heartbeats, in milliseconds; overrides the file. */
  readonly tick?: number
  /** How often the status line is logged when nothing changes, in milliseconds. Default 180000. */
  readonly statusEvery?: number
  /**
   * The largest body that this node sends and receives, in bytes, from 1 MiB to 1 GiB. Default 64 MiB. With a
   * higher value, a peer can make this node use more memory: up to twice this value for bodies that are being
   * received, and the same for each kind of stored bodies.
   */
  readonly maxBody?: number
  /**
   * The most data that waits for one peer, in bytes, from 1 MiB to 1 GiB. It counts requests without a reply
   * and one-way messages without a receipt, each with 1 KiB in addition to its body. Bodies of 512 KiB and
   * more are limited by `maxBody` instead. Default 16 MiB. With a lower value, QUEUE_FULL comes sooner. With
   * a higher value, a peer that stops reading costs more memory here.
   */
  readonly maxPerPeer?: number
  /**
   * The invitation to a secure mesh: the line that `zmqnet keys invite` printed, or the path of a file with
   * it. Default: ZMQNET_INVITE. Without an invitation, the node is in plain mode.
   */
  readonly invite?: string
  /**
   * Allows a node without an invitation to listen on addresses that other machines can reach. Then anybody
   * who can connect can use any name and read everything, and each start logs a warning. Default false: in
   * plain mode, only loopback addresses and ipc are allowed.
   */
  readonly insecure?: boolean
  /**
   * Whether the node watches the peers file, and applies changes while it runs. Default true. When false, use
   * `reload` or restart the node.
   */
  readonly watch?: boolean
}

/** The options of a client. */
export interface ConnectOptions {
  /**
   * A path, or the list itself. Default: the path in PEERS_PATH, else ./peers.json. Optional when `seeds` is
   * given.
   */
  readonly peers?: string | PeersConfig
  /**
   * Addresses that lead to the node, "host:port" or endpoints, instead of the one in the peers list. They are
   * tried in turn, and a host name stands for all its addresses.
   */
  readonly seeds?: readonly string[]
  /** Only a node of this network is accepted. Default: as in the peers list; with `seeds`, any. */
  readonly network?: string
  /** Milliseconds to wait for the connection. Default 0: `connect` does not wait, but calls do. */
  readonly timeout?: number
  readonly log?: boolean | Logger
  /** The largest body that this client sends and receives, in bytes, from 1 MiB to 1 GiB. Default 64 MiB. */
  readonly maxBody?: number
  /**
   * The most data that waits for the node, in bytes, from 1 MiB to 1 GiB. It counts requests without a reply
   * and one-way messages without a receipt, each with 1 KiB in addition to its body. Bodies of 512 KiB and
   * more are limited by `maxBody` instead. Default 16 MiB. With a lower value, QUEUE_FULL comes sooner. With
   * a higher value, a node that stops reading costs more memory here.
   */
  readonly maxPerPeer?: number
  /**
   * The invitation to a secure mesh: the line that `zmqnet keys invite --client` printed, or the path of a
   * file with it. Default: ZMQNET_INVITE.
   */
  readonly invite?: string
}

/** The options of `close`. */
export interface CloseOptions {
  /**
   * How many milliseconds running handlers and pending requests may still take. Subscribers have up to half
   * of it, at most a second, to get what this node has published. Default 1000.
   */
  readonly drain?: number
}

/** A member of the mesh. */
export interface Node extends AsyncDisposable {
  readonly name: string
  /**
   * The address where it listens: "host:port" with the real port, or an address such as "ipc:///run/alpha".
   * When it listens on all interfaces, the first address at which others reach it.
   */
  readonly address: string
  /** The number of this start of the node. */
  readonly incarnation: number
  /**
   * Sets the handler of a verb, for requests, broadcasts and sends. Replaces an earlier handler. Throws
   * INVALID_ARGUMENT when the verbs, labels and announced values of this node have more than 16 KiB together.
   */
  handle(verb: string, handler: Handler): void
  /** Removes the handler of a verb. Returns whether there was one. */
  unhandle(verb: string): boolean
  /** Calls the handler of `verb` at the peer `to`, and returns its reply. */
  call(verb: string, body: BodyValue, options: CallOptions & Recipient): Promise<BodyValue>
  /**
   * Sends a one-way message; resolves when the peer's node has it. Messages to one peer are sent in the order
   * of the calls. When too many are in flight, the promise waits. So a program that awaits each send, or
   * limits how many are in flight, is as fast as the peer reads. Rejects with QUEUE_FULL when the messages
   * that wait for the peer reach `maxPerPeer` (16 MiB) or 65,536 messages.
   */
  send(verb: string, body: BodyValue, options: SendOptions & Recipient): Promise<Receipt>
  /**
   * Sends a request to all other members, or to those in `to`. Never rejects because a peer is missing: the
   * result lists it.
   */
  broadcast(verb: string, body?: BodyValue, options?: BroadcastOptions): Promise<BroadcastResult>
  /**
   * The events of peers and links from now on. Ends when the loop is left or the node closes. To miss no
   * event, call it after `createNode` before awaiting anything else.
   */
  events(): AsyncIterableIterator<NodeEvent>
  /**
   * Calls `listener` for each event of this kind, until the node closes. Returns a function that removes the
   * listener. Errors that a listener throws are logged.
   */
  on<K extends ListenedKind>(kind: K, listener: (event: EventOf<K>) => void): () => void
  /**
   * Runs `task` every `ms` milliseconds until the node closes, the first time after `ms`. Returns a function
   * that stops it. When a task throws or rejects, the error is logged, and the task runs again next time. In
   * the simulator it uses simulated time.
   */
  every(ms: number, task: () => unknown): () => void
  /**
   * Tells all members a small value, which `members()` shows under this key. `undefined` removes it. All
   * values, verbs, labels and addresses of a node together have at most 16 KiB. Throws INVALID_ARGUMENT, and
   * changes nothing, when it would be more, or when the value cannot be sent.
   */
  announce(key: string, value: BodyValue): void
  /** Replaces the labels of this node. All members see them within a second. Throws like `announce`. */
  setLabels(labels: Readonly<Record<string, string>>): void
  /** All nodes of the mesh, this one first. */
  members(): readonly PeerView[]
  /** The members without this one. */
  peers(): readonly PeerView[]
  /** The state of this node, and its view of its peers. */
  status(): NodeStatus
  /**
   * Removes a dead member from the lists of all members, instead of after the time in `forget`. Resolves when
   * all live members have done so. Rejects with INVALID_ARGUMENT when the member is alive, in a peers file or
   * unknown, and with TIMEOUT when members did not answer.
   */
  forget(name: string): Promise<void>
  /**
   * Resolves when the peers of the peers file are alive, and the members that the seeds know were met or
   * tried. Rejects with TIMEOUT after `timeout` ms (default 10000).
   */
  ready(timeout?: number): Promise<void>
  /**
   * Reads the peers file again, and applies it, as the watch does. When it is wrong, or when
   * the peers list is not from a file, it throws a ZmqnetError of code CONFIG and changes nothing.
   */
  reload(): void
  /** Says goodbye, accepts no new work, waits for running work, and closes. */
  close(options?: CloseOptions): Promise<void>
}

/** The result of a client's message. */
export interface MessageResult extends BroadcastResult {
  /** The node that received the message and broadcast it. */
  readonly node: string
  /** How many attempts the client needed to reach the node. Always 1 with a node of 0.2. */
  readonly attempts?: number
  /** @deprecated The name of the client and the number of its message. Only the client knows it. */
  readonly id?: string
}

/** Talks to one node without being a member of the mesh. */
export interface Client extends AsyncDisposable {
  /** The node it talks to. */
  readonly node: string
  /** The name of this client in the mesh. */
  readonly name: string
  /** Calls the handler of `verb` at the node, and returns its reply. */
  call(verb: string, body?: BodyValue, options?: CallOptions & Partial<Recipient>): Promise<BodyValue>
  /** Sends a one-way message to the node; resolves when the node has it. */
  send(verb: string, body?: BodyValue, options?: SendOptions): Promise<Receipt>
  /**
   * The node broadcasts `body` to all its peers with the verb `message`. Returns the result of the broadcast.
   */
  message(body: BodyValue, options?: CallOptions): Promise<MessageResult>
  /** The state of the node and its view of its peers. */
  status(options?: CallOptions): Promise<NodeStatus>
  /** Measures the round trip to the node's event loop, in milliseconds with fraction. */
  ping(options?: CallOptions): Promise<number>
  close(options?: CloseOptions): Promise<void>
}

// The types of the peers list in programs: the members, and the settings that all share.

/**
 * A peer, as in the peers file or in a program. Others dial its `address`; else `ipaddr` or `ip_address` with
 * `port`; else `host` with `port`.
 */
export interface PeerConfig {
  readonly name: string
  /** "host:port" or a ZeroMQ endpoint such as "tcp://10.0.0.7:7000" or "ipc:///run/bravo". */
  readonly address?: string
  /** The host name that the machine itself reports. `zmqnet serve` without `-n` uses it to find its node. */
  readonly host?: string
  readonly ipaddr?: string
  readonly ip_address?: string
  readonly port?: number
  /** A number or name that other tools use; the mesh ignores it. */
  readonly pid?: number | string
}

/** A mesh, as a program describes it. The parsed JSON of a peers file is also accepted. */
export interface PeersConfig extends Omit<LoadedPeers, 'peers' | 'logLevel'> {
  /** The members of the mesh. */
  readonly peers?: readonly PeerConfig[]
  /** Another name for `peers`. */
  readonly replicas?: readonly PeerConfig[]
  readonly logLevel?: LogLevel
  /** Another place for `network`, as in some peers files. */
  readonly info?: { readonly network?: string }
  /** `tickMs` as a duration with a unit, such as "500ms". */
  readonly tick?: string
  readonly log_level?: LogLevel
  /** @deprecated It has no effect. */
  readonly sameHost?: boolean
}

/** 0 or "error", 1 or "warn", 2 or "info", 3 or "debug". */
type LogLevel = number | string

/** A peer after its entry was checked. */
export interface LoadedPeer {
  readonly name: string
  /** The ZeroMQ endpoint that the others dial. */
  readonly address: string
  readonly host?: string
  readonly pid?: number | string
}

/** A mesh after its description was checked: the members, and the settings that all members share. */
export interface LoadedPeers {
  readonly peers: readonly LoadedPeer[]
  /** Addresses that may lead to any member. */
  readonly seeds?: readonly string[]
  /** The name of the mesh. Nodes of different meshes never connect. Default "zmqnet". */
  readonly network?: string
  /** The shortest time between two heartbeats, in milliseconds. Default 500. */
  readonly tickMs?: number
  /** 0 error, 1 warn, 2 info, 3 debug. Default 2. */
  readonly logLevel?: number
  /** The path of the file that it was read from, if any.  */
  readonly path?: string
}
