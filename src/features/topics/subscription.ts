/**
 * One subscription: hands out the messages of all its streams, one after the other, and its gaps.
 */

import type { Host } from '../../node/host.ts'
import { detached } from '../../node/host.ts'
import type { GapReason } from './log.ts'
import type { Message } from './message.ts'
import type { Reader } from './reader.ts'

/** Handlers run for this long before the node does something else, in milliseconds. */
const SLICE_MS = 5

/** Missing messages. Without numbers, it is not known which ones are missing, or whether there were any. */
export interface Gap {
  /** The publisher, and its incarnation. */
  readonly from: string
  readonly incarnation?: number
  readonly topic?: string
  /** The numbers of the first and the last missing message. */
  readonly first?: number
  readonly last?: number
  /**
   * expired: they were too old. evicted: the publisher only keeps newer ones. slow: the same, because this
   * subscriber did not keep up. publisher-gone: nobody who can be reached has them. interrupted: only for
   * clients, whose node has restarted or was out of reach for a minute. closed: the `drain` of this node was
   * over.
   */
  readonly reason: GapReason
}

/** What one subscription gets of one stream. */
export interface Feed {
  readonly from: string
  readonly incarnation: number
  readonly subscription: Subscription
  readonly reader: Reader
}

export interface SubscriptionSettings {
  readonly filter: string
  /** The number of older messages that it gets from each stream. */
  readonly history: number
  /** Whether it gets what its own node publishes. */
  readonly self: boolean
  /** Whether it keeps the messages for other nodes. */
  readonly isKeeper: boolean
  /** When it returns a promise, the next message waits for it. */
  readonly onMessage: (message: Message, feed: Feed, now: number) => unknown
  readonly onGap: (gap: Gap) => void
}

export class Subscription {
  /** Unique in this node. */
  readonly name: string
  readonly settings: SubscriptionSettings
  readonly since: number
  readonly #host: Host
  readonly #onEmpty: (feed: Feed) => void
  /** The feeds that may have messages. */
  readonly #ready = new Set<Feed>()
  isBusy = false
  /** Its node closes, so publishers no longer know it. */
  isWithdrawn = false
  /** When the handler last returned. */
  #handedAt = 0

  /** `onEmpty` is called for a feed when all that has arrived was handed out. */
  constructor(host: Host, name: string, settings: SubscriptionSettings, onEmpty: (feed: Feed) => void) {
    this.#host = host
    this.name = name
    this.settings = settings
    this.since = host.now
    this.#onEmpty = onEmpty
  }

  /** Messages that arrived together have the same `now`, so that their handlers share one slice. */
  receive(feed: Feed, message: Message, now: number): void {
    if (this.isBusy || !feed.reader.pass(message)) {
      feed.reader.add(message)
      this.wake(feed, now)
      return
    }
    this.isBusy = true
    if (feed.reader.last > message.seq) this.#ready.add(feed)
    if (this.#hand(feed, message, now)) this.#run(now)
  }

  /** Hands out what has arrived in this feed, now or after what the handler does. */
  wake(feed: Feed, now = this.#host.now): void {
    this.#ready.add(feed)
    if (!this.isBusy) this.#run(now)
  }

  gap(gap: Gap): void {
    this.#host.report({ kind: 'topic:gap', filter: this.settings.filter, ...gap })
    new Promise((resolve) => resolve(this.settings.onGap(gap))).catch((error) =>
      this.#failed(gap.from, error),
    )
  }

  #run(since = this.#host.now): void {
    this.isBusy = true
    for (const feed of this.#ready) {
      for (let message = feed.reader.take(); message !== undefined; message = feed.reader.take()) {
        if (this.#hand(feed, message, since)) continue
        // The other streams come first now.
        this.#ready.delete(feed)
        this.#ready.add(feed)
        return
      }
      this.#ready.delete(feed)
      this.#onEmpty(feed)
    }
    this.isBusy = false
  }

  /**
   * Runs the handler in the slice that began at `since`. Returns whether the next message may follow at once.
   * Otherwise, the subscription continues later by itself.
   */
  #hand(feed: Feed, message: Message, since: number): boolean {
    const { from, incarnation } = feed
    const { topic, seq, expiresAt } = message
    const now = Math.max(since, this.#handedAt)
    let result: unknown
    try {
      if (expiresAt > now) result = this.settings.onMessage(message, feed, now)
      else this.gap({ from, incarnation, topic, first: seq, last: seq, reason: 'expired' })
    } catch (error) {
      this.#failed(from, error)
    }
    this.#handedAt = this.#host.now
    if (result instanceof Promise)
      void result.catch((error) => this.#failed(from, error)).then(() => detached(() => this.#run()))
    else if (this.#handedAt - since >= SLICE_MS) this.#host.inNextTurn(() => this.#run())
    else return true
    return false
  }

  /** Errors of the user's code are reported, and the next message comes all the same. */
  #failed(from: string, error: unknown): void {
    this.#host.handlerFailed({ verb: this.settings.filter, from, kind: 'message' }, error)
  }
}
