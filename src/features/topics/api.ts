/**
 * What users see of topics: the methods of nodes and clients, their options and their results.
 */

import type { BodyValue, MessageHeaders } from '../../node/api/messages.ts'
import type { StandardSchema } from '../../node/host.ts'
import type { Gap } from './subscription.ts'

export type { GapReason } from './log.ts'
export type { Gap } from './subscription.ts'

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
}

/** A message, as `for await` gives it. */
export interface Received<Value = BodyValue> extends About {
  readonly value: Value
}

/** The options of a subscription. */
export interface SubscribeOptions {
  /** How many older messages to get from each publisher and topic, if they are still kept. Default 0. */
  readonly history?: number
  /** Whether to get what this node publishes itself. Default true. */
  readonly self?: boolean
  /** Called when messages are missing. */
  readonly onGap?: (gap: Gap) => void
  /** Ends the subscription. */
  readonly signal?: AbortSignal
}

/**
 * A running subscription. Without a handler, `for await` reads its messages, and leaving the loop ends the
 * subscription.
 */
export interface TopicSubscription<Value = BodyValue> extends AsyncIterableIterator<Received<Value>> {
  close(): void
}

/** The options of a published message. */
export interface PublishOptions {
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
   * majority, this node counts, too. Default: does not wait.
   */
  readonly until?: 'all' | 'majority' | number
  /**
   * For whose handler a burst waits. `wait`: the slowest, so nobody loses a message. `skip`: none. Default:
   * the fastest.
   */
  readonly whenSlow?: 'wait' | 'skip'
}

/** What became of a message by the time that `publish` ended. */
export interface Published {
  readonly seq: number
  /** Whether the condition in `until` was met. */
  readonly ok: boolean
  /** With `until`: the nodes that have confirmed that they have the message. */
  readonly acked: readonly string[]
  /** The nodes that may lose messages, because they are slow or cut off. They fetch what is still kept. */
  readonly behind: readonly string[]
}

/** What clients and nodes can do with topics. */
export interface TopicsOfClient<Topics = AnyTopics> {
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
}

/** What only nodes can do with topics. */
export interface TopicsOfNode<Topics = AnyTopics> extends TopicsOfClient<Topics> {
  /**
   * Keeps the newest messages of each matching publisher and topic for other nodes (default 100), also when
   * the publisher is gone.
   */
  keepFor(filter: string, keep?: number): void
  /** From now on, this node refuses to publish values on matching topics that do not match the schema. */
  defineTopic(filter: string, schema: StandardSchema): void
}

/** The handler of a subscription. */
export type OnMessage = (value: BodyValue, about: About) => unknown

export interface ForClient {
  /**
   * The handler gets encoded bodies. `moved` says that the client is not stuck, although the handler waits.
   */
  readonly forClient?: (moved: () => void) => void
}

/** Publishing and subscribing with checked options, at a node or through one. */
export interface TopicsBackend {
  subscribe(
    filter: string,
    onMessage: OnMessage | undefined,
    options: SubscribeOptions & ForClient,
  ): Promise<TopicSubscription>
  publish(topic: string, value: BodyValue, options: PublishOptions, maxWaitMs?: number): Promise<Published>
}
