/**
 * What users see of topics: the methods of nodes and clients, their options and their results.
 */

import type { BodyValue, MessageHeaders } from '../../node/api/messages.ts'
import type { Body, StandardSchema } from '../../node/host.ts'
import type { Gap, GroupGap } from './gap.ts'

export type { Gap, GapReason, GroupGap } from './gap.ts'

/**
 * The types of the values, by topic. A key may be a pattern: `` [topic: `site/${string}/temperature`]: number
 * ``. Without this contract, all topics are allowed and every value is `any`.
 */
export type AnyTopics = Record<string, BodyValue>

/**
 * The type of the values that a filter matches. `any` for a filter that the contract does not have as a key.
 */
export type ValueOf<Topics, Filter> = Filter extends keyof Topics ? Topics[Filter] : BodyValue

/** Where a message comes from. */
export interface About {
  readonly topic: string
  /** The node that published it. */
  readonly from: string
  /** The incarnation of this node. After a restart, the numbers begin again. */
  readonly incarnation: number
  /** Its number among the messages of this incarnation on this topic, from 1 on. */
  readonly seq: number
  /** How long ago it was published, in milliseconds, without the time on the network. */
  readonly ageMs: number
  /** The `headers` of the publisher; empty when it gave none. */
  readonly headers: MessageHeaders
  /** Set when it was published with `retain`. */
  readonly retained?: true
  /**
   * Set when it is a retained value from a holder, which may be old, and not a message that has just come.
   */
  readonly replayed?: true
}

/** What the handler of a group learns of its message. `signal` and `repeated` are not enumerable. */
export interface GroupAbout extends About {
  /**
   * Aborts when the message is taken from this handler: the `drain` is over, or another member has got or
   * finished it after a fault. How the handler then ends does not count.
   */
  readonly signal: AbortSignal
  /** Whether the message may have run before, in whole or in part. Only a fault or a cut-off causes that. */
  readonly repeated: boolean
}

/** A message, as `for await` gives it. */
export interface Received<Value = BodyValue> extends About {
  readonly value: Value
}

/** How values are read. */
export interface ReadOptions {
  /**
   * Decodes bytes, such as the payloads of MQTT devices, as UTF-8 or as JSON. Other values stay as they are.
   * A subscription skips bytes that are not JSON, and reports them like a failed handler. Default: bytes stay
   * bytes.
   */
  readonly as?: 'json' | 'text' | undefined
}

/** The options of a subscription. */
export interface SubscribeOptions extends ReadOptions {
  /**
   * Whether it first gets the retained value of each matching topic, and stays up to date also after a gap.
   * It skips values that it knows to be superseded, and gets undefined when one is cleared. Default false.
   */
  readonly retained?: boolean
  /**
   * How many older messages to get first from each publisher and topic, if they are still kept. They come
   * oldest first, and what a limit has cut is a gap. Default 0.
   */
  readonly history?: number
  /** Whether to get what this node publishes itself. Default true. */
  readonly self?: boolean
  /** Called when messages are missing. */
  readonly onGap?: (gap: Gap) => void
  /** Ends the subscription. */
  readonly signal?: AbortSignal
}

/** The options of a subscription in a group. */
export interface GroupOptions<Value = BodyValue> extends ReadOptions {
  /** Each message goes to one of the subscriptions that have this name and the same filter. */
  readonly group: string
  /** How many messages its handler runs at the same time, up to 1,024. Default 1. */
  readonly concurrency?: number
  /**
   * During a backlog, it takes up to so many messages beyond its slots, as far as it finishes them within
   * moments. Quick handlers then wait for no round trip, but a crash repeats more. Up to 1,024. Default 0.
   */
  readonly prefetch?: number
  /**
   * Messages with the same topic, or the same value of this header, run one after the other in the whole
   * group. The oldest member decides. Default: no order.
   */
  readonly orderBy?: 'topic' | { readonly header: string }
  /** Called when messages are missing or have failed. They count as done when its promise has settled. */
  readonly onGap?: (gap: GroupGap<Value>) => unknown
  /** Leaves the group. */
  readonly signal?: AbortSignal
}

/**
 * A running subscription. Without a handler, `for await` reads its messages, and leaving the loop ends the
 * subscription.
 */
export interface TopicSubscription<Value = BodyValue, Message = Received<Value>>
  extends AsyncIterableIterator<Message> {
  close(): void
}

/** The options of a published message. */
export interface PublishOptions {
  /**
   * Makes it the retained value of its topic, which later subscribers can get. undefined clears that. It has
   * at most 4 MiB, and no `expiry`. With `until: 'all'`, it also waits for the disk of each reachable node
   * with `persist`.
   */
  readonly retain?: boolean
  /** Short texts for the subscribers. At most 4 KiB in total, names included. */
  readonly headers?: MessageHeaders
  /**
   * How many of the newest messages on this topic to keep as history. Default 100, and beside them all that a
   * subscriber still lacks. A number that you give limits both. All kept messages of a node together take at
   * most 16 MiB.
   */
  readonly keep?: number
  /**
   * Milliseconds after which the message is worthless. It is then neither kept nor delivered. Default: never.
   */
  readonly expiry?: number
  /**
   * Waits until this many of the nodes that subscribe to the topic have the message, for at most 2 s. For the
   * majority, this node counts, too. `'all'` is also met when nobody subscribes. With `group`, it waits
   * until a holder of that group has the message in memory, and otherwise rejects within 10 s. Default: does
   * not wait.
   */
  readonly until?: 'all' | 'majority' | number | { readonly group: string }
  /**
   * For whose handler a burst waits. `wait`: the slowest, so nobody loses a message. `skip`: none. Default:
   * the fastest.
   */
  readonly whenSlow?: 'wait' | 'skip'
}

/** What became of a message by the time that `publish` ended. */
export interface Published {
  /** The number of the message among those of this node on its topic. */
  readonly seq: number
  /** Whether the condition in `until` was met. */
  readonly ok: boolean
  /** With `until`: the nodes that have confirmed that they have the message. */
  readonly acked: readonly string[]
  /** The nodes that may lose messages, because they are slow or cut off. They fetch what is still kept. */
  readonly behind: readonly string[]
  /**
   * With `retain` and `until: 'all'`: the reachable holders that are full, or could not write it to their
   * disk.
   */
  readonly unsaved?: readonly string[]
}

/** The options of `keepFor`. */
export interface KeepOptions {
  /** How many of the newest messages to keep of each publisher and topic. Default 100. */
  readonly keep?: number
  /**
   * Whether the retained values are also on disk, in the state folder. It needs the package lmdb. Default
   * false.
   */
  readonly persist?: boolean
  /**
   * Holds the backlog of the group with this name and exactly this filter instead, also while it has no
   * member. It takes no other option.
   */
  readonly group?: string
}

/** The options of a will. */
export type WillOptions = Pick<PublishOptions, 'retain' | 'headers'>

/** What clients and nodes can do with topics. */
export interface TopicsOfClient<Topics = AnyTopics> {
  /**
   * Joins a group: each message on a matching topic goes to one member that has a free slot. Without
   * `onMessage`, use `for await`.
   */
  subscribe<Filter extends string>(
    filter: Filter,
    onMessage: (value: ValueOf<Topics, Filter>, about: GroupAbout) => unknown,
    options: GroupOptions<ValueOf<Topics, Filter>>,
  ): Promise<TopicSubscription<ValueOf<Topics, Filter>>>
  subscribe<Filter extends string>(
    filter: Filter,
    options: GroupOptions<ValueOf<Topics, Filter>>,
  ): Promise<TopicSubscription<ValueOf<Topics, Filter>, Received<ValueOf<Topics, Filter>> & GroupAbout>>
  /**
   * Calls `onMessage` for each message on a topic that matches the filter, from now on. While it returns a
   * promise that is not settled, the next message waits. Without `onMessage`, use `for await`.
   */
  subscribe<Filter extends string>(
    filter: Filter,
    onMessage: (value: ValueOf<Topics, Filter>, about: About) => unknown,
    options?: SubscribeOptions,
  ): Promise<TopicSubscription<ValueOf<Topics, Filter>>>
  subscribe<Filter extends string>(
    filter: Filter,
    options?: SubscribeOptions,
  ): Promise<TopicSubscription<ValueOf<Topics, Filter>>>
  /**
   * Publishes a value. It does not wait for subscribers, except when a program publishes so fast that even
   * the fastest one cannot follow.
   */
  publish<Topic extends keyof Topics & string>(
    topic: Topic,
    value: Topics[Topic],
    options?: PublishOptions,
  ): Promise<Published>
  /** Clears the retained value of a topic. */
  publish(
    topic: keyof Topics & string,
    value: undefined,
    options: PublishOptions & { readonly retain: true },
  ): Promise<Published>
  /**
   * The retained value of a topic, as the members that can be reached have it; undefined when there is none.
   */
  retained<Topic extends keyof Topics & string>(
    topic: Topic,
    options?: ReadOptions,
  ): Promise<Topics[Topic] | undefined>
}

/** What only nodes can do with topics. */
export interface TopicsOfNode<Topics = AnyTopics> extends TopicsOfClient<Topics> {
  /**
   * Holds the backlog of each group of this name, whatever its filter, from its first member until this node
   * closes. It follows at most 100 groups of a name, and warns beyond.
   */
  keepFor(options: { readonly group: string }): void
  /**
   * Keeps the retained values of the matching topics for other nodes, and the newest messages of each
   * publisher and topic, also when the publisher is gone. A number stands for `keep`.
   */
  keepFor(filter: string, options?: KeepOptions | number): void
  /**
   * Has this value published when the node ends: at once when it closes, and by another member 5 s after a
   * crash. It replaces an earlier will on the topic. Resolves when the reachable members know it, with a
   * function that withdraws it.
   */
  will<Topic extends keyof Topics & string>(
    topic: Topic,
    value: Topics[Topic] | undefined,
    options?: WillOptions,
  ): Promise<() => Promise<void>>
  /** From now on, this node refuses to publish values on matching topics that do not match the schema. */
  defineTopic(filter: string, schema: StandardSchema): void
}

/** The handler of a subscription. */
export type OnMessage = (value: BodyValue, about: About) => unknown

/** Publishing and subscribing with checked options, at a node or through one. */
export interface TopicsBackend {
  subscribe(
    filter: string,
    onMessage: OnMessage | undefined,
    options: SubscribeOptions,
  ): Promise<TopicSubscription>
  publish(topic: string, value: BodyValue, options: PublishOptions, maxWaitMs?: number): Promise<Published>
  retained(
    topic: string,
  ): Promise<{ readonly body: Body; readonly from: string; readonly seq: number } | undefined>
}

/** The last message of one publisher and topic that a handler has got, and how long ago it got it. */
export type Position = Pick<About, 'from' | 'incarnation' | 'topic' | 'seq' | 'ageMs'>

/** What an endpoint learns of a message beyond `About`. Times are those of `now` of the node. */
export interface EndpointAbout extends About {
  /** With `expiry`: the time that it has left. */
  readonly expiresInMs?: number
  /** With `replayed`: when the value before it was published, and when this node got a newer one. */
  readonly replaces?: { readonly since: number; readonly until: number }
}

/** The subscription of an MQTT endpoint. */
export interface Attachment {
  /** Those of the last minute. */
  positions(filters: readonly string[]): Position[]
  /**
   * Resolves with true when the handler has got the messages up to the positions of another node, and those
   * of these filters that this node knows of. Resolves with false after `ms`.
   */
  reach(positions: readonly Position[], filters: readonly string[], ms: number): Promise<boolean>
  /** The other nodes send no more. */
  withdraw(): void
  end(): void
}

/** Whom the room of a group on the card of a node is charged to. */
export interface Tenant {
  /** As errors show it, such as `the client "till"`. */
  readonly name: string
  /** Whether a limit of the endpoint leaves it only the reserve. */
  readonly isOverLimit?: boolean
}

/** A member of a group whose handler is another program. */
export interface GroupMember {
  /** It has slots only while this is true. */
  setOffered(isOffered: boolean): void
  close(): void
}

/**
 * What an MQTT endpoint needs beyond the public methods. A node has it under `Symbol.for('zmqnet.topics')`.
 */
export interface TopicsForEndpoints {
  /**
   * Joins a group. `onMessage` throws `refusal()` of the host for a message that certainly did not run, which
   * then returns to the group. It begins without slots. With `isDevice`, it has the `orderBy` of the other
   * members, and the name may begin with `$`, which keeps programs out.
   */
  join(
    filter: string,
    onMessage: (value: BodyValue, about: EndpointAbout & GroupAbout) => unknown,
    options: GroupOptions & { readonly isDevice?: boolean },
  ): Promise<GroupMember>
  /**
   * Keeps this node in a group without a member, also while it closes, until the result is called. Throws
   * CLOSED or INVALID_ARGUMENT.
   */
  pin(filter: string, group: string, tenant: Tenant): () => void
  /**
   * Subscribes, and keeps the retained values of the filter for others. It sets the pace of publishers only
   * when nobody else reads. `onMessage` gets each message, also those of this node and superseded ones, and
   * with `replayed` each retained value that has changed without a message. So its last value of a topic is
   * the newest. Resolves when the values of the reachable holders and of the disk are here. With
   * `outlastsStop`, it gets the messages of others until `withdraw`, also while the node closes.
   */
  attach(
    filter: string,
    onMessage: (value: BodyValue, about: EndpointAbout) => unknown,
    options: Pick<SubscribeOptions, 'onGap'> & Pick<KeepOptions, 'persist'> & { outlastsStop?: boolean },
  ): Promise<Attachment>
  /**
   * The retained values that this node holds for a filter.
   * `withCleared` adds the cleared topics, with the value undefined.
   */
  values(filter: string, withCleared?: boolean): Iterable<Received>
  /**
   * Whether a retained value is safe although these holders are `unsaved`: another disk has it, or none of
   * them has a disk for it.
   */
  isSavedWithout(topic: string, unsaved: readonly string[]): boolean
  /** Whether this node closes, and one of its groups would miss a message on this topic. */
  refuses(topic: string): boolean
  /** Asks the holders again to save the value of a topic. Resolves with those that are still `unsaved`. */
  saveAgain(topic: string): Promise<readonly string[]>
  /**
   * Notes a connected device, with its will if it has one. When this node dies, another member publishes that
   * will, unless a device with this id is noted at another node by then. Resolves when the reachable members
   * know it.
   */
  connected(
    id: string,
    will?: WillOptions & { readonly topic: string; readonly value: BodyValue },
  ): Promise<unknown>
  /** The device has gone. The endpoint publishes its will itself, if that is due. */
  disconnected(id: string): Promise<void>
  /** Called when the others have published the wills of this node, although it lives. Returns its removal. */
  onTakenForDead(listener: () => void): () => void
}
