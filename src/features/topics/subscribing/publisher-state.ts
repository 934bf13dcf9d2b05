/**
 * The state that a subscribing node keeps for one incarnation of a publisher.
 */

import type { GapReason } from '../gap.ts'
import { TopicMap } from '../protocol/topic-map.ts'
import type { Horizon } from './horizon.ts'
import { type Cohort, isLagging, ParkedFeeds } from './parked-feeds.ts'
import { OrderedStreamReader } from './reader.ts'
import type { Feed, Subscription } from './subscription.ts'

/** Missing messages become a gap after this long, even if a node that may have them has not replied. */
export const REPAIR_TIMEOUT_MS = 10_000

/** A subscription with at most this many feeds parks none, so that it takes no bit. */
const UNPARKED_FEEDS = 16
const ALL = (): bigint => -1n

/** The local feeds of one stream, one per subscription, except for those that are parked. */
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
  readonly parked = new ParkedFeeds()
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
    return this.parked.missing.size === 0
  }

  changed(): void {
    for (const check of this.waits) check()
  }

  /** Reports a gap of unknown size to every subscription that may have missed this publisher's messages. */
  reportAll(reason: GapReason): void {
    const feeds = this.feeds.filter(({ taken, queued }) => this.wasMet || taken + queued > 0)
    for (const subscription of new Set([
      ...feeds.map((feed) => feed.subscription),
      ...this.parked.subscriptions,
    ]))
      subscription.gap({ from: this.publisher, incarnation: this.incarnation, reason })
  }

  /** Stops routing new messages to the feed. It can still fetch those it is missing. */
  detach({ reader, subscription }: Feed): void {
    if (this.streams.get(reader.topic)?.feeds.delete(subscription) === true) this.#dropIfUnread(reader.topic)
  }

  #dropIfUnread(topic: string): void {
    if (this.streams.get(topic)?.feeds.size === 0 && !this.parked.cohortsOf(topic)) this.streams.delete(topic)
  }

  /** Creates a feed that starts at `next`. With a horizon, the start is unknown until a fetch returns it. */
  open(
    stream: Stream,
    subscription: Subscription,
    start: { topic: string; next: number; was?: Cohort },
  ): Feed {
    const { topic, next, was } = start
    const horizon = was && next > 0 ? undefined : this.horizons.get(subscription)
    const isWide = subscription.settings.parksFeeds === true && subscription.feeds.size >= UNPARKED_FEEDS
    const feed = {
      from: this.publisher,
      incarnation: this.incarnation,
      subscription,
      reader: new OrderedStreamReader(topic, horizon === undefined ? next : 0, subscription.quota),
      horizon,
      isParkable: was !== undefined || (isWide && this.wasMet && stream.feeds.size > 0),
      taken: was ? Math.max(0, next - 1) : 0,
      queued: 0,
      takenAt: was?.takenAt ?? Number.NEGATIVE_INFINITY,
      rank: Number.MIN_SAFE_INTEGER,
      opensUpTo: undefined,
      mark: 0,
      onMark: undefined,
    }
    feed.reader.last = was?.last ?? 0
    if (was?.hasDropped) feed.reader.refuse(was.last)
    stream.feeds.set(subscription, feed)
    subscription.feeds.add(feed)
    subscription.budget.active += Number(feed.isParkable)
    return feed
  }

  /** Marks a feed for repair. A new feed pauses its subscription, so that older messages come first. */
  noteMissing(feed: Feed, isNew = feed.reader.next === 0): void {
    this.lacking.add(feed)
    if (!isNew || feed.opensUpTo !== undefined) return
    feed.opensUpTo = feed.reader.last
    feed.subscription.pause(feed)
  }

  /** True if no queue, progress query or fetch refers to the feed. */
  mayPark(feed: Feed): boolean {
    const { isParkable, queued, onMark, reader } = feed
    return isParkable && queued === 0 && !onMark && !(reader.hasMissing && this.lacking.has(feed))
  }

  /** Parks a feed if the node has too many. Returns true if it did. */
  tryPark(feed: Feed): boolean {
    const { reader, subscription } = feed
    if (!subscription.budget[reader.hasMissing ? 'isCrowded' : 'parksIdle'] || !this.mayPark(feed))
      return false
    if (this.streams.get(reader.topic)?.feeds.get(subscription) !== feed) return false
    this.parked.add(feed)
    this.close([feed])
    return true
  }

  /** Restores parked feeds. The caller parks those that lack messages again, or marks them for repair. */
  wake(stream: Stream, topic: string, select: (cohort: Cohort) => bigint = ALL): Feed[] {
    if (!this.parked.cohortsOf(topic)) return []
    return this.parked
      .take(topic, select)
      .map(([each, was]) => this.open(stream, each, { topic, next: was.next, was }))
  }

  /** Marks about `count` parked feeds of these subscriptions for repair, and returns them. */
  wakeLagging(subscriptions: readonly Subscription[], count = Number.POSITIVE_INFINITY): Feed[] {
    const mask = this.parked.toMask(subscriptions)
    const woken: Feed[] = []
    for (const topic of mask === 0n ? [] : this.parked.topics('lagging')) {
      if (woken.length >= count) break
      woken.push(
        ...this.wake(this.streams.get(topic) as Stream, topic, (each) => (isLagging(each) ? mask : 0n)),
      )
    }
    for (const feed of woken) this.noteMissing(feed)
    return woken
  }

  /**
   * Discards the parked feeds of these subscriptions: for good, or on `idle.topics` until their next message.
   */
  dropParked(subscriptions: readonly Subscription[], idle?: { topics: string[]; horizon: Horizon }): void {
    const mask = this.parked.toMask(subscriptions)
    for (const topic of mask === 0n ? [] : (idle?.topics ?? this.parked.topics('all'))) {
      const stream = this.streams.get(topic) as Stream
      for (const [each] of this.parked.take(topic, () => mask))
        if (idle) this.horizons.set(each, idle.horizon)
      if (idle) stream.serial = 0
      this.#dropIfUnread(topic)
    }
    for (const each of idle ? [] : subscriptions) this.parked.release(each)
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

  close(feeds?: readonly Feed[]): void {
    if (feeds === undefined) this.dropParked(this.parked.subscriptions)
    for (const feed of feeds ?? this.feeds) {
      const { reader, subscription } = feed
      this.detach(feed)
      reader.close()
      if (subscription.feeds.delete(feed) && feed.isParkable) subscription.budget.active -= 1
      this.lacking.delete(feed)
    }
  }
}
