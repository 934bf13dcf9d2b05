/**
 * The side of topics that has messages and gives them to others: the streams of this node, and those that it
 * keeps for publishers that may be gone.
 *
 * A message is sent once to each peer with a matching filter (T1). When a peer does not confirm it, or is too
 * slow to be sent more (T4), nothing is sent again. Instead, the peer is told the newest number of each
 * stream that it may lack, and it fetches the rest when it can (T3).
 */

import type { CallOptions } from '../../node/api/messages.ts'
import type { PeerView } from '../../node/api/views.ts'
import type { Body, Host } from '../../node/host.ts'
import { Filters } from './filters.ts'
import { type GapReason, Log, Store } from './log.ts'
import { HEAD_BYTES, type Message, packMessages, sizeOf } from './message.ts'
import {
  type Fetch,
  type FetchAnswer,
  type Fetched,
  HEADS,
  Heads,
  MESSAGES,
  type Wishes,
} from './messages.ts'
import { trim } from './trim.ts'

/** For requests between nodes. When they fail, they are repeated with the next refresh. */
export const EFFORT = { timeout: 700, retries: 3, idempotent: true, whenDown: 'fail' } as const

/**
 * Messages of one turn that go to the same peers leave together, up to about this size or number. With larger
 * batches, the subscribers would wait while the publisher still collects; smaller ones cost more for each
 * message.
 */
const BATCH_BYTES = 128 * 1024
const BATCH_MESSAGES = 400
/** A program that publishes more in one turn waits for the fastest subscriber. */
const MAX_TURN_BYTES = 256 * 1024
/** A peer with more unconfirmed bytes is slow: it gets no messages until it has confirmed some. */
const MAX_UNCONFIRMED_BYTES = 4 * 1024 * 1024
/** A peer that confirms nothing for this long fetches its messages later. */
const CONFIRM_MS = 2000
/** After this time, missing messages are no longer attributed to a slow peer. */
const SLOW_MS = 30_000
/** The most topics of one publisher that are remembered. The one that was used the longest ago goes first. */
export const MAX_TOPICS = 65_536
/** Publishers that are gone, and whose messages are kept. */
const MAX_ORIGINS = 1024
const MAX_FILTERS = 65_536
/** How long one attempt to tell a subscriber may take that no more messages will come. */
const FINISH_MS = 200
/** The newest numbers of this many streams are sent in one request. */
const HEADS_PER_CALL = 1000
/** The answer to one fetch has about this size, so that it delays nothing else. */
const FETCH_BYTES = 256 * 1024

/** One incarnation of a publisher, and its streams. */
export interface Origin {
  readonly publisher: string
  readonly incarnation: number
  readonly logs: Map<string, Log>
  isGone: boolean
}

/** A peer with filters. */
class Listener {
  readonly name: string
  readonly incarnation: number
  filters: readonly string[] = []
  isKeeper = false
  /** Grows with each change of the filters. */
  revision = 0
  unconfirmedBytes = 0
  /** When it was last too slow to be sent more. */
  slowAt = Number.NEGATIVE_INFINITY
  /** What it has not been told: it may lack messages of these origins that were published since this time. */
  readonly owed = new Map<Origin, number>()
  /** The oldest message that did not reach it, and of which it has not been told. */
  missedAt = Number.POSITIVE_INFINITY
  isTelling = false

  constructor(name: string, incarnation: number) {
    this.name = name
    this.incarnation = incarnation
  }

  owe(origin: Origin, since: number): void {
    this.owed.set(origin, Math.min(since, this.owed.get(origin) ?? since))
  }

  missed(own: Origin, at: number): void {
    this.missedAt = Math.min(this.missedAt, at)
    this.owe(own, at)
  }
}

/** Messages for the same peers. */
export interface Batch {
  readonly listeners: readonly Listener[]
  readonly messages: Message[]
  /** Whether each peer has them, once they were sent. */
  readonly sent: Map<string, Promise<boolean>>
  bytes: number
  /** Resolves when the first peer has them. Set when somebody waits for that. */
  first?: Promise<unknown>
}

export class Publisher {
  #own: Origin
  readonly #host: Host
  readonly #deliver: (messages: readonly Message[]) => void
  readonly #store = new Store()
  readonly #origins = new Map<string, Origin>()
  readonly #listeners = new Map<string, Listener>()
  readonly #filters = new Filters<Listener>()
  readonly #peers: ReadonlyMap<string, PeerView>
  #batches = new Map<readonly Listener[], Batch>()
  readonly #onSent: (() => void)[] = []
  /** What was published since the end of the last turn. */
  #turnBytes = 0
  /** The highest number of a stream that was forgotten. No later stream uses it again. */
  #floor = 0
  /** When the last message was published on a topic that was forgotten. */
  #forgottenAt = Number.NEGATIVE_INFINITY

  /** `deliver` gets each message of this node, for its own subscriptions. */
  constructor(
    host: Host,
    peers: ReadonlyMap<string, PeerView>,
    deliver: (messages: readonly Message[]) => void,
  ) {
    this.#host = host
    this.#peers = peers
    this.#deliver = deliver
    this.#own = this.#origin(host.name, host.incarnation)
  }

  /** The streams of this node. It gets another incarnation when it had lost its name. */
  get own(): Origin {
    const { name, incarnation } = this.#host
    if (this.#own.incarnation !== incarnation) this.#own = this.#origin(name, incarnation)
    return this.#own
  }

  /** Publishes a message at the end of this turn. Returns its number and its batch. */
  publish(
    topic: string,
    { body, headers }: Pick<Message, 'body' | 'headers'>,
    keep: number,
    expiryMs: number,
  ): { seq: number; batch: Batch } {
    const { now } = this.#host
    const log = this.#log(this.own, topic)
    const seq = log.last + 1
    this.#host.work.published += 1
    const message = { topic, seq, at: now, expiresAt: now + expiryMs, body: copied(body), headers }
    this.#store.add(log, message, keep)
    const listeners = this.#filters.match(topic)
    let batch = this.#batches.get(listeners)
    if (batch === undefined) {
      batch = { listeners, messages: [], sent: new Map(), bytes: 0 }
      this.#batches.set(listeners, batch)
    }
    if (this.#turnBytes === 0) this.#host.inNextTurn(() => this.flush())
    const sizeBytes = body.bytes.length + (headers?.length ?? 0) + topic.length + HEAD_BYTES
    batch.messages.push(message)
    batch.bytes += sizeBytes
    this.#turnBytes += sizeBytes
    if (batch.bytes >= BATCH_BYTES || batch.messages.length >= BATCH_MESSAGES) {
      this.#batches.delete(listeners)
      this.#send(batch)
    }
    return { seq, batch }
  }

  /** Sends what was published in this turn. */
  flush(): void {
    const batches = this.#batches
    this.#batches = new Map()
    this.#turnBytes = 0
    for (const batch of batches.values()) this.#send(batch)
    for (const resolve of this.#onSent.splice(0)) resolve()
  }

  /** Resolves when what was published is sent: at the end of this turn, or when the node closes. */
  sent(): Promise<void> {
    return new Promise((resolve) => this.#onSent.push(resolve))
  }

  /** Whether this turn has published so much that the program has to wait for a subscriber. */
  get isFast(): boolean {
    return this.#turnBytes >= MAX_TURN_BYTES
  }

  /** The peers with a matching filter that are behind. */
  behind({ listeners }: Batch): readonly string[] {
    const names: string[] = []
    for (const { name, owed } of listeners) if (owed.size > 0 && owed.has(this.own)) names.push(name)
    return names
  }

  /** Keeps a message of another publisher. */
  keep(publisher: string, incarnation: number, message: Message, keep: number): void {
    const log = this.#log(this.#origin(publisher, incarnation), message.topic)
    const { body, headers, seq } = message
    // What arrived is part of a larger buffer, which must not stay in memory.
    const own = { ...message, body: copied(body), headers: headers && new Uint8Array(headers) }
    if (seq > log.last) this.#store.add(log, own, keep)
  }

  /** Whether a peer has said what it wants. */
  knows(peer: string): boolean {
    return this.#listeners.has(peer)
  }

  /** A peer says what it wants. It is then told of all streams that match. */
  listen(peer: string, { incarnation, filters, isKeeper, revision }: Wishes): void {
    if (!this.#peers.has(peer)) throw new Error(`"${peer}" is not a member of the mesh`)
    const valid = filters.slice(0, MAX_FILTERS)
    this.forget(peer, incarnation)
    const listener = this.#listeners.get(peer) ?? new Listener(peer, incarnation)
    // Something newer came earlier, on another connection.
    if (revision < listener.revision) return
    listener.revision = revision
    this.#listeners.set(peer, listener)
    for (const filter of listener.filters) this.#filters.delete(filter, listener)
    listener.filters = valid
    listener.isKeeper = isKeeper
    for (const filter of valid) this.#filters.add(filter, listener)
    for (const origin of this.spokenFor) listener.owe(origin, Number.NEGATIVE_INFINITY)
    this.#tell(peer)
  }

  /** Forgets what a peer wants, unless this is its incarnation. */
  forget(peer: string, incarnation?: number): void {
    const listener = this.#listeners.get(peer)
    if (listener === undefined || listener.incarnation === incarnation) return
    this.#listeners.delete(peer)
    for (const filter of listener.filters) this.#filters.delete(filter, listener)
  }

  /** The peers that keep messages for others. */
  get keepers(): string[] {
    return [...this.#listeners.values()].filter(({ isKeeper }) => isKeeper).map(({ name }) => name)
  }

  /**
   * The publishers for which this node answers: itself, and those that are gone and whose messages it keeps.
   */
  get spokenFor(): readonly Origin[] {
    return [...this.#origins.values()].filter((origin) => origin === this.own || origin.isGone)
  }

  /** Forgets the messages that have expired. */
  expire(): void {
    this.#store.expire(this.#host.now)
  }

  /** Follows these peers, and tries again what has failed. Called every second, and when a peer changes. */
  refresh(names: readonly string[]): void {
    for (const origin of this.#origins.values()) {
      const peer = this.#peers.get(origin.publisher)
      const wasGone = origin.isGone
      origin.isGone =
        origin !== this.own && !(peer?.state === 'alive' && peer.incarnation === origin.incarnation)
      if (!origin.isGone || wasGone) continue
      for (const listener of this.#listeners.values()) {
        listener.owe(origin, Number.NEGATIVE_INFINITY)
        this.#tell(listener.name)
      }
    }
    for (const name of names) {
      const incarnation = this.#peers.get(name)?.incarnation
      if (incarnation !== undefined) this.forget(name, incarnation)
      this.#tell(name)
    }
  }

  /** Tells a peer the newest numbers of the streams of which it may lack messages. */
  #tell(peer: string): void {
    const listener = this.#listeners.get(peer)
    if (listener === undefined || !this.#isThere(peer) || listener.isTelling || listener.owed.size === 0)
      return
    listener.isTelling = true
    void this.#tellAll(listener).finally(() => {
      listener.isTelling = false
    })
  }

  async #tellAll(listener: Listener): Promise<void> {
    for (const [origin, since] of [...listener.owed]) {
      listener.owed.delete(origin)
      const { missedAt } = listener
      if (origin === this.own) listener.missedAt = Number.POSITIVE_INFINITY
      // Then it may have missed messages on topics that this node has forgotten.
      const isForgotten = origin === this.own && missedAt <= this.#forgottenAt
      try {
        await this.#sendHeads(listener, origin, since, isForgotten)
      } catch {
        listener.owe(origin, since)
        listener.missedAt = Math.min(listener.missedAt, missedAt)
        return
      }
    }
  }

  async #sendHeads(
    listener: Listener,
    { publisher, incarnation, logs }: Origin,
    since: number,
    isForgotten: boolean,
    isLast = false,
    options: CallOptions = EFFORT,
  ): Promise<void> {
    const heads = [...logs.values()].filter(
      ({ topic, lastAt }) => lastAt >= since && this.#filters.match(topic).includes(listener),
    )
    const mustSend = isForgotten || isLast
    for (let index = 0; index < heads.length || (index === 0 && mustSend); index += HEADS_PER_CALL) {
      const part = heads.slice(index, index + HEADS_PER_CALL)
      const isEnd = isLast && index + HEADS_PER_CALL >= heads.length
      const body = Heads.encode({ publisher, incarnation, heads: part, isForgotten, isEnd })
      await this.#host.call(HEADS, body, { to: listener.name, ...options })
    }
  }

  /**
   * Tells all subscribers that no more messages will come. Resolves when they have everything, or after `ms`.
   */
  async finish(ms: number): Promise<void> {
    const options = {
      ...EFFORT,
      timeout: FINISH_MS,
      retries: Math.min(1000, Math.ceil(ms / FINISH_MS)),
      deadline: ms,
    }
    const ends = [...this.#listeners.values()].map((listener) => {
      const isForgotten = listener.missedAt <= this.#forgottenAt
      return this.#sendHeads(listener, this.own, Number.NEGATIVE_INFINITY, isForgotten, true, options)
    })
    await Promise.allSettled(ends)
  }

  /** Answers a fetch: for each wish, where it begins and how far the stream is; then the messages. */
  read({ publisher, incarnation, wishes, clock }: Fetch, from: string): Fetched {
    const { now } = this.#host
    // The times in the wishes are those of an earlier process.
    if (clock !== this.#host.incarnation) return { now, clock: this.#host.incarnation }
    const origin = this.#origins.get(`${publisher} ${incarnation}`)
    const isSlow = now - (this.#listeners.get(from)?.slowAt ?? Number.NEGATIVE_INFINITY) < SLOW_MS
    const answers: FetchAnswer[] = []
    const messages: Message[] = []
    let left = FETCH_BYTES
    for (const wish of wishes) {
      if (left <= 0) break
      const log = wish && origin?.logs.get(wish.topic)
      if (!log) {
        answers.push(null)
        continue
      }
      const { first, to, since, history } = wish
      const start = first === 0 ? log.startFor(since, history, now) : first
      const found = log.read(start, to, now, left)
      const reason: GapReason = start <= log.expired ? 'expired' : isSlow ? 'slow' : 'evicted'
      answers.push({ start, last: log.last, reason })
      for (const message of found) {
        left -= sizeOf(message)
        messages.push(message)
      }
    }
    return { now, clock, answers, messages: packMessages(origin?.incarnation ?? 0, messages, now) }
  }

  #send({ listeners, messages, sent }: Batch): void {
    if (listeners.length > 0) {
      const { incarnation, now } = this.#host
      // Encoded once, whatever the number of subscribers.
      const bytes = packMessages(incarnation, messages, now)
      const since = messages[0]?.at ?? now
      for (const listener of listeners) sent.set(listener.name, this.#push(listener, bytes, since))
    }
    this.#deliver(messages)
  }

  async #push(listener: Listener, bytes: Uint8Array, since: number): Promise<boolean> {
    const { length } = bytes
    if (!this.#isThere(listener.name)) {
      listener.missed(this.own, since)
      return false
    }
    if (listener.unconfirmedBytes > 0 && listener.unconfirmedBytes + length > MAX_UNCONFIRMED_BYTES) {
      listener.slowAt = this.#host.now
      listener.missed(this.own, since)
      return false
    }
    listener.unconfirmedBytes += length
    try {
      await this.#host.send(MESSAGES, bytes, { to: listener.name, timeout: CONFIRM_MS, whenDown: 'fail' })
      return true
    } catch {
      listener.missed(this.own, since)
      return false
    } finally {
      listener.unconfirmedBytes -= length
      if (listener.unconfirmedBytes === 0) this.#tell(listener.name)
    }
  }

  #isThere(peer: string): boolean {
    return this.#peers.get(peer)?.state === 'alive'
  }

  #log(origin: Origin, topic: string): Log {
    const { logs } = origin
    let log = logs.get(topic)
    if (log !== undefined && logs.size < MAX_TOPICS / 2) return log
    logs.delete(topic)
    if (log === undefined) {
      trim(logs, MAX_TOPICS, (oldest) => {
        this.#store.delete(oldest)
        if (origin !== this.own) return
        this.#floor = Math.max(this.#floor, oldest.last)
        this.#forgottenAt = Math.max(this.#forgottenAt, oldest.lastAt)
      })
      log = new Log(topic, origin === this.own ? this.#floor + 1 : 1)
    }
    logs.set(topic, log)
    return log
  }

  #origin(publisher: string, incarnation: number): Origin {
    const key = `${publisher} ${incarnation}`
    let origin = this.#origins.get(key)
    if (origin === undefined) {
      origin = { publisher, incarnation, logs: new Map(), isGone: false }
      this.#origins.set(key, origin)
      trim(this.#origins, MAX_ORIGINS, (old) => {
        if (!old.isGone) return false
        for (const log of old.logs.values()) this.#store.delete(log)
        return true
      })
    }
    return origin
  }
}

function copied({ type, bytes }: Body): Body {
  return { type, bytes: new Uint8Array(bytes) }
}
