/**
 * The state that a subscribing node keeps for one incarnation of a publisher.
 */

import type { GapReason } from '../gap.ts'
import { TopicMap } from '../protocol/topic-map.ts'
import type { Horizon } from './horizon.ts'
import type { Feed, Subscription } from './subscription.ts'

/** Missing messages become a gap after this long, even if a node that may have them has not replied. */
export const REPAIR_TIMEOUT_MS = 10_000

/** The local feeds of one stream, one per subscription. */
export interface Stream {
  /** Serial number of the newest subscription that has been matched against this stream. */
  serial: number
  /** A sequence number that every feed knows to exist. */
  last: number
  readonly feeds: Map<Subscription, Feed>
}

export class PublisherState {
  readonly publisher: string
  readonly incarnation: number
  readonly streams = new TopicMap<Stream>()
  /** Feeds that may be missing messages. */
  readonly lacking = new Set<Feed>()
  /** Callbacks of the requests that await a reply. Each removes itself once it has replied. */
  readonly waits = new Set<(isOver?: boolean) => void>()
  isFetching = false
  /** The members that hold this publisher's handover, most recent first (T22). */
  takers: readonly string[] = []
  /** The awake time at which the publisher became unreachable. */
  goneSince: number | undefined
  isGoneReported = false
  /** False while this node knows the publisher only through keepers. */
  wasMet = false
  /** True once the publisher has announced that no more messages will come. */
  hasEnded = false
  /** When the streams were evicted. Earlier messages go only to subscriptions created after that. */
  endedAt = Number.NEGATIVE_INFINITY
  /** For each subscription with evicted idle streams, the time at which those streams resume (T23). */
  readonly horizons = new WeakMap<Subscription, Horizon>()
  /** Start of the current period in which the publisher has been continuously connected. */
  inTouchSince = 0
  /** Time of the last idle-stream check, and since when those checks have run without a long pause. */
  checkedAt = Number.NEGATIVE_INFINITY
  checkedSince = 0

  constructor(publisher: string, incarnation: number) {
    this.publisher = publisher
    this.incarnation = incarnation
  }

  get feeds(): Feed[] {
    return [...this.streams.values()].flatMap(({ feeds }) => [...feeds.values()])
  }

  /** True if the publisher has been unreachable for so long that repair stops waiting for it. */
  isOver(awakeAt: number): boolean {
    return awakeAt - (this.goneSince ?? awakeAt) >= REPAIR_TIMEOUT_MS
  }

  /** True if all messages that are known to exist have arrived. */
  get isWhole(): boolean {
    for (const { reader } of this.lacking) if (reader.hasMissing) return false
    return true
  }

  changed(): void {
    for (const check of this.waits) check()
  }

  /** Reports a gap of unknown size to every subscription that may have missed this publisher's messages. */
  reportAll(reason: GapReason): void {
    const feeds = this.feeds.filter(({ taken, queued }) => this.wasMet || taken + queued > 0)
    for (const subscription of new Set(feeds.map((feed) => feed.subscription)))
      subscription.gap({ from: this.publisher, incarnation: this.incarnation, reason })
  }

  /** Stops routing new messages to the feed. It can still fetch those it is missing. */
  detach({ reader, subscription }: Feed): void {
    const feeds = this.streams.get(reader.topic)?.feeds
    if (feeds?.delete(subscription) === true && feeds.size === 0) this.streams.delete(reader.topic)
  }

  forget(feeds: readonly Feed[], horizon: Horizon): void {
    for (const { reader, subscription } of feeds) {
      this.horizons.set(subscription, horizon)
      // If other feeds keep the stream alive, its next message must match this subscription again.
      const stream = this.streams.get(reader.topic)
      if (stream !== undefined) stream.serial = 0
    }
    this.close(feeds)
  }

  close(feeds: readonly Feed[] = this.feeds): void {
    for (const feed of feeds) {
      const { reader, subscription } = feed
      this.detach(feed)
      reader.close()
      subscription.feeds.delete(feed)
      this.lacking.delete(feed)
    }
  }
}
