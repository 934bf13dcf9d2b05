/**
 * The side of topics that wants messages. It tells the peers what this node subscribes to (T1), and fetches
 * what the subscriptions lack: from the publisher or, when it is gone, from the nodes that keep its messages
 * (T3). What nobody has any more is reported as a gap.
 */

import type { PeerView } from '../../node/api/views.ts'
import { bodyAs, type Host, invalid } from '../../node/host.ts'
import { Filters, topicFault } from './filters.ts'
import type { GapReason } from './log.ts'
import { type Message, unpackMessages } from './message.ts'
import { Clock, FETCH, Fetch, Fetched, FILTERS, type Heads, Wishes } from './messages.ts'
import { EFFORT, MAX_TOPICS, type Publisher } from './publisher.ts'
import { Reader, type Room } from './reader.ts'
import { type Feed, Subscription, type SubscriptionSettings } from './subscription.ts'
import { trim } from './trim.ts'

/** A gap is reported after this time, even if somebody who may have the messages has not answered. */
const PATIENCE_MS = 10_000
const MAX_SUBSCRIPTIONS = 65_536
/** The messages that wait for slow handlers. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024
/** The most streams in one fetch. */
const MAX_WISHES = 500
/**
 * A stream is remembered for longer than its publisher does. Else old messages could be taken for new ones.
 */
const MAX_STREAMS = 2 * MAX_TOPICS
/** The incarnations of publishers that are remembered. Beyond, those that are gone are forgotten. */
const MAX_SOURCES = 1024

/** What the subscriptions of this node get of one stream. */
interface Stream {
  /** The subscriptions for which `feeds` is right. */
  readonly revision: number
  readonly feeds: readonly Feed[]
}

/** One incarnation of a publisher. */
interface Source {
  readonly publisher: string
  readonly incarnation: number
  readonly streams: Map<string, Stream>
  /** The feeds that lack something. */
  readonly lacking: Set<Feed>
  isFetching: boolean
  /** Since when its publisher cannot be asked. */
  goneSince: number | undefined
  isGoneReported: boolean
  /** Whether its publisher has said that no more messages will come. */
  hasEnded: boolean
  /** Tells its publisher that nothing is missing. Set while it waits for that. */
  onComplete: (() => void) | undefined
  /** When it was over. What is still found of it is only for later subscriptions. */
  endedAt: number
}

/** What a peer knows of this node. */
interface Greeting extends PeerClock {
  revision: number
  pending: Promise<void> | undefined
}

interface PeerClock {
  /**
   * The clock of the peer minus ours, or up to a round trip less. So a subscription may get messages that are
   * a little older than itself, but never lacks one that is not.
   */
  aheadMs: number
  /** The incarnation of the peer to which this applies: its successor has another clock. */
  clock: number
}

export class Subscriber {
  readonly #host: Host
  readonly #publisher: Publisher
  readonly #subscriptions = new Set<Subscription>()
  readonly #filters = new Filters<Subscription>()
  readonly #sources = new Map<string, Source>()
  readonly #greetings = new Map<string, Greeting>()
  readonly #room: Room = { bytes: 0, maxBytes: MAX_WAITING_BYTES }
  readonly #peers: ReadonlyMap<string, PeerView>
  /** Grows with each change of the subscriptions. */
  #revision = 0

  constructor(host: Host, peers: ReadonlyMap<string, PeerView>, publisher: Publisher) {
    this.#host = host
    this.#peers = peers
    this.#publisher = publisher
  }

  subscribe(settings: SubscriptionSettings): Subscription {
    const { filter, history } = settings
    if (this.#subscriptions.size >= MAX_SUBSCRIPTIONS)
      throw invalid(`Cannot subscribe to "${filter}": this node has ${MAX_SUBSCRIPTIONS} subscriptions`)
    // What this node published before is not for this subscription.
    this.#publisher.flush()
    const name = String(this.#revision + 1)
    const subscription = new Subscription(this.#host, name, settings, (feed) => this.#check(feed))
    this.#subscriptions.add(subscription)
    this.#filters.add(filter, subscription)
    this.#revision += 1
    for (const { publisher, incarnation, logs } of this.#publisher.spokenFor) {
      const source = this.#source(publisher, incarnation)
      for (const log of logs.values()) {
        const next = log.startFor(Number.POSITIVE_INFINITY, history, this.#host.now)
        this.#know(source, log.topic, log.last, next)
      }
    }
    return subscription
  }

  unsubscribe(subscription: Subscription): void {
    if (!this.#subscriptions.delete(subscription)) return
    this.#filters.delete(subscription.settings.filter, subscription)
    for (const source of this.#sources.values()) {
      close(source, (feed) => feed.subscription === subscription)
      completeIfWhole(source)
    }
    this.#revision += 1
    void this.announce()
  }

  /** Tells the peers that the present subscriptions want nothing more. */
  withdraw(): void {
    if (this.#subscriptions.size === 0) return
    for (const subscription of this.#subscriptions) subscription.isWithdrawn = true
    this.#revision += 1
    void this.announce()
  }

  /** Whether messages are being handled or fetched. */
  get isBusy(): boolean {
    return (
      [...this.#subscriptions].some(({ isBusy }) => isBusy) ||
      [...this.#sources.values()].some(({ isFetching }) => isFetching)
    )
  }

  /** Reports the messages that no handler will get as gaps. Returns their number. */
  cutOff(): number {
    let count = 0
    for (const { from, incarnation, reader, subscription } of [...this.#sources.values()].flatMap(feedsOf)) {
      const { topic, next: first, last } = reader
      if (first === 0 || first > last) continue
      count += last - first + 1
      subscription.gap({ from, incarnation, topic, first, last, reason: 'closed' })
    }
    return count
  }

  /** Messages of one publisher, in any order. */
  receive(publisher: string, incarnation: number, messages: readonly Message[]): void {
    const source = this.#source(publisher, incarnation)
    const { now } = this.#host
    for (const message of messages) {
      const { topic, seq } = message
      for (const feed of this.#feeds(source, topic, seq === 1 ? 1 : 0))
        feed.subscription.receive(feed, message, now)
    }
    completeIfWhole(source)
  }

  /**
   * A peer says how far some streams are, and whether this node may have missed others that it has forgotten.
   * When a publisher says that no more messages will come, this resolves when nothing is missing.
   */
  async learn(
    { publisher, incarnation, heads, isForgotten, isEnd }: Heads,
    signal: AbortSignal,
  ): Promise<void> {
    if (incarnation === this.#host.incarnation && publisher === this.#host.name) return
    const source = this.#source(publisher, incarnation)
    for (const { topic, last } of heads) this.#know(source, topic, last, 0)
    if (isForgotten) this.#reportAll(source, 'evicted')
    if (!isEnd) return
    source.hasEnded = true
    await new Promise<void>((resolve) => {
      source.onComplete = resolve
      completeIfWhole(source)
      signal.addEventListener('abort', () => resolve(), { once: true })
    })
  }

  /** Follows these peers, and tries again what has failed. Called every second, and when a peer changes. */
  refresh(names: readonly string[]): void {
    for (const source of this.#sources.values()) {
      this.#followPublisher(source)
      void this.#catchUp(source)
    }
    for (const name of names) {
      const { revision = 0, pending } = this.#greetings.get(name) ?? {}
      if (revision === this.#revision || pending !== undefined) continue
      const peer = this.#peers.get(name)
      if (peer?.link === 'open' && isAwake(peer)) void this.#greet(name)
    }
  }

  /** A peer may have forgotten what this node wants. */
  greetAgain(peer: string): void {
    this.#greetings.delete(peer)
  }

  /** What this node tells its peers: who it is, what it wants, and how new that is. */
  get wishes(): Wishes {
    const all = [...this.#subscriptions]
      .filter(({ isWithdrawn }) => !isWithdrawn)
      .map(({ settings }) => settings)
    const filters = [...new Set(all.map(({ filter }) => filter))]
    return {
      incarnation: this.#host.incarnation,
      filters,
      isKeeper: all.some(({ isKeeper }) => isKeeper),
      revision: this.#revision,
    }
  }

  /** Tells the peers what this node wants. Resolves when those who can answer have done so. */
  async announce(): Promise<void> {
    // Many changes in one turn are sent together.
    await undefined
    const awake = [...this.#peers.values()].filter(isAwake)
    await Promise.all(awake.map(({ name }) => this.#greet(name)))
  }

  async #greet(peer: string): Promise<void> {
    let known = this.#greetings.get(peer)
    while (known?.pending !== undefined) {
      await known.pending
      known = this.#greetings.get(peer)
    }
    const revision = this.#revision
    if (known?.revision === revision) return
    const { aheadMs = 0, clock = 0 } = known ?? {}
    const greeting: Greeting = { revision, pending: undefined, aheadMs, clock }
    this.#greetings.set(peer, greeting)
    greeting.pending = this.#sendFilters(peer, greeting)
    await greeting.pending
    greeting.pending = undefined
  }

  async #sendFilters(peer: string, greeting: Greeting): Promise<void> {
    try {
      const reply = await this.#host.call(FILTERS, Wishes.encode(this.wishes), { to: peer, ...EFFORT })
      this.#compareClocks(greeting, bodyAs(Clock, reply))
    } catch {
      // It is told again a second later.
      greeting.revision = -1
    }
  }

  #compareClocks(known: PeerClock, { now, clock }: Clock): void {
    known.aheadMs = now - this.#host.now
    known.clock = clock
  }

  /** Notes how far a stream is. A subscription that is new to it begins at `next`; 0 if that is not known. */
  #know(source: Source, topic: string, last: number, next: number): void {
    for (const feed of this.#feeds(source, topic, next)) {
      feed.reader.last = Math.max(feed.reader.last, last)
      this.#check(feed)
    }
  }

  #check(feed: Feed): void {
    if (feed.reader.want === undefined) return
    const source = this.#source(feed.from, feed.incarnation)
    source.lacking.add(feed)
    void this.#catchUp(source)
  }

  async #catchUp(source: Source): Promise<void> {
    if (source.isFetching || source.lacking.size === 0) return
    source.isFetching = true
    while (await this.#fetch(source));
    source.isFetching = false
    completeIfWhole(source)
  }

  /** Fetches a part of what is lacking. Gives whether that changed anything. */
  async #fetch(source: Source): Promise<boolean> {
    for (const feed of source.lacking) if (feed.reader.want === undefined) source.lacking.delete(feed)
    const feeds = [...source.lacking].slice(0, MAX_WISHES)
    if (feeds.length === 0) return false
    const before = feeds.map(({ reader }) => ({ next: reader.next, last: reader.last }))
    const hasMoved = ({ reader }: Feed, index: number): boolean =>
      reader.want === undefined || reader.next !== before[index]?.next
    const providers = this.#providers(source)
    let reasons: ReadonlyMap<Feed, GapReason> = new Map()
    let answers = 0
    for (const provider of providers) {
      const answer = await this.#ask(provider, source, feeds)
      if (answer === undefined) continue
      answers += 1
      reasons = answer
      if (feeds.some(hasMoved)) return true
    }
    const { now } = this.#host
    // When nobody has the messages, somebody may still come back who has them.
    const isSure = answers === providers.length && (answers > 0 || isOver(source, now))
    let hasChanged = false
    for (const [index, feed] of feeds.entries()) {
      const { reader } = feed
      if (hasMoved(feed, index)) continue
      reader.lacksSince ??= now
      if (!isSure && now - reader.lacksSince < PATIENCE_MS) continue
      hasChanged = true
      this.#giveUp(feed, before[index]?.last ?? 0, reasons.get(feed) ?? 'publisher-gone')
    }
    return hasChanged
  }

  #giveUp(feed: Feed, to: number, reason: GapReason): void {
    const { from, incarnation, reader, subscription } = feed
    subscription.gap({ from, incarnation, topic: reader.topic, ...reader.skip(to, reason) })
    subscription.wake(feed)
  }

  /** Who may have the messages of this publisher. */
  #providers({ publisher, incarnation, goneSince }: Source): readonly string[] {
    const { name } = this.#host
    if (publisher === name && incarnation === this.#host.incarnation) return [name]
    if (goneSince === undefined) return [publisher]
    const keepers = this.#publisher.keepers.filter((peer) => this.#peers.get(peer)?.state === 'alive')
    const isKeeper = publisher === name || [...this.#subscriptions].some(({ settings }) => settings.isKeeper)
    return isKeeper ? [name, ...keepers] : keepers
  }

  /**
   * Asks for what these feeds lack. Gives why messages are missing, or undefined when there was no answer.
   */
  async #ask(
    provider: string,
    source: Source,
    feeds: readonly Feed[],
    learned?: PeerClock,
  ): Promise<ReadonlyMap<Feed, GapReason> | undefined> {
    const { publisher, incarnation } = source
    const isSelf = provider === this.#host.name
    const known = learned ?? this.#greetings.get(provider) ?? { aheadMs: 0, clock: 0 }
    const { aheadMs, clock } = isSelf ? { aheadMs: 0, clock: this.#host.incarnation } : known
    const wishes = feeds.map(({ reader, subscription }) => {
      const { from, to } = reader.want ?? { from: 1, to: 0 }
      return {
        topic: reader.topic,
        first: from,
        to,
        since: subscription.since + aheadMs,
        history: subscription.settings.history,
      }
    })
    const body = { publisher, incarnation, wishes, clock }
    const reply = isSelf
      ? this.#publisher.read(body, provider)
      : await this.#host
          .call(FETCH, Fetch.encode(body), { to: provider, ...EFFORT })
          .then(Fetched.decode, () => undefined)
    if (reply === undefined) return undefined
    this.#compareClocks(known, reply)
    // When we did not know the clock of the peer, it has only said what its clock is.
    if (reply.answers === undefined)
      return learned === undefined ? this.#ask(provider, source, feeds, known) : undefined
    const reasons = new Map<Feed, GapReason>()
    for (const [index, feed] of feeds.entries()) {
      const { reader } = feed
      const answer = reply.answers[index]
      if (!answer) continue
      reader.begin(answer.start)
      reader.last = Math.max(reader.last, answer.last)
      reasons.set(feed, answer.reason)
    }
    this.receive(publisher, incarnation, unpackMessages(reply.messages, this.#host.now).messages)
    for (const feed of feeds) feed.subscription.wake(feed)
    return reasons
  }

  /** Notices that a publisher is gone, reports it once, and forgets it when it has a successor. */
  #followPublisher(source: Source): void {
    const { publisher, incarnation, streams, lacking } = source
    const { now, name } = this.#host
    const peer = this.#peers.get(publisher)
    const isOwn = publisher === name
    const hasSuccessor = isOwn
      ? incarnation !== this.#host.incarnation
      : (peer?.incarnation ?? 0) > incarnation
    if (!hasSuccessor && (isOwn || peer?.state === 'alive' || peer?.state === 'suspect')) {
      source.goneSince = undefined
      source.isGoneReported = false
      return
    }
    source.goneSince ??= now
    if (!isOver(source, now) || streams.size === 0) return
    if (!source.isGoneReported && !source.hasEnded) this.#reportAll(source, 'publisher-gone')
    source.isGoneReported = true
    if (!hasSuccessor || lacking.size > 0) return
    // A slow handler may still have messages to read.
    if (feedsOf(source).some(({ reader }) => reader.next <= reader.last)) return
    close(source, () => true)
    source.endedAt = now
  }

  /** Reports to all subscriptions that got something from this publisher that they may lack more. */
  #reportAll(source: Source, reason: GapReason): void {
    for (const subscription of new Set(feedsOf(source).map((feed) => feed.subscription)))
      subscription.gap({ from: source.publisher, incarnation: source.incarnation, reason })
  }

  /** The feeds of a stream, one for each subscription that wants it. */
  #feeds(source: Source, topic: string, next: number): readonly Feed[] {
    const { streams, publisher: from, incarnation } = source
    const known = streams.get(topic)
    if (known?.revision === this.#revision && streams.size < MAX_TOPICS) return known.feeds
    const wanting = this.#filters.match(topic)
    if (wanting.length === 0 && known === undefined) return []
    if (known === undefined && topicFault(topic) !== undefined) return []
    const isOwn = from === this.#host.name
    const feeds = wanting
      .filter(({ since, settings }) => since > source.endedAt && (settings.self || !isOwn))
      .map((subscription) => {
        const old = known?.feeds.find((feed) => feed.subscription === subscription)
        return old ?? { from, incarnation, subscription, reader: new Reader(topic, next, this.#room) }
      })
    // The stream that was used the longest ago is the first in the map.
    streams.delete(topic)
    if (feeds.length > 0) streams.set(topic, { revision: this.#revision, feeds })
    trim(streams, MAX_STREAMS)
    return feeds
  }

  #source(publisher: string, incarnation: number): Source {
    const key = `${publisher} ${incarnation}`
    let source = this.#sources.get(key)
    if (source !== undefined) return source
    source = {
      publisher,
      incarnation,
      streams: new Map(),
      lacking: new Set(),
      isFetching: false,
      goneSince: undefined,
      isGoneReported: false,
      hasEnded: false,
      onComplete: undefined,
      endedAt: Number.NEGATIVE_INFINITY,
    }
    this.#sources.set(key, source)
    trim(this.#sources, MAX_SOURCES, (old) => {
      if (old.goneSince === undefined) return false
      close(old, () => true)
      return true
    })
    this.#followPublisher(source)
    return source
  }
}

export function isAwake({ state, hung }: PeerView): boolean {
  return state === 'alive' && !hung
}

function feedsOf({ streams }: Source): Feed[] {
  return [...streams.values()].flatMap(({ feeds }) => feeds)
}

/** Whether the publisher has been gone for so long that it will not come back. */
function isOver({ goneSince = Number.POSITIVE_INFINITY }: Source, now: number): boolean {
  return now - goneSince >= PATIENCE_MS
}

/** Answers the publisher when it waits until nothing is missing. */
function completeIfWhole(source: Source): void {
  if (source.onComplete === undefined) return
  for (const { feeds } of source.streams.values()) if (!feeds.every(({ reader }) => reader.isWhole)) return
  source.onComplete()
  source.onComplete = undefined
}

/** Forgets the feeds to which this applies. */
function close({ streams, lacking }: Source, applies: (feed: Feed) => boolean): void {
  for (const [topic, { revision, feeds }] of streams) {
    const left = feeds.filter((feed) => !applies(feed))
    if (left.length === feeds.length) continue
    for (const feed of feeds.filter(applies)) {
      feed.reader.close()
      lacking.delete(feed)
    }
    if (left.length === 0) streams.delete(topic)
    else streams.set(topic, { revision, feeds: left })
  }
}
