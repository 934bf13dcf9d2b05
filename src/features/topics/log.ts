/**
 * The messages that a node keeps, for subscribers that lack some of them (T2). A `Log` is one stream: what
 * one incarnation of a publisher said on one topic. The `Store` limits the bytes of all logs together.
 *
 * A log remembers when its messages were published for much longer than it keeps their bodies. Without that,
 * a subscriber that was cut off for a while would not learn that it has missed something.
 */

import { type Message, sizeOf } from './message.ts'

/** The most bytes of kept messages. The newest message of a topic is evicted after all older ones. */
const MAX_BYTES = 16 * 1024 * 1024
/** When the limit is reached, messages are evicted down to this part of it. */
const EVICT_TO = 0.95
/** The part of its older messages that each log gives up; the next one applies when that was not enough. */
const EVICTED_PARTS = [1 / 16, 1 / 2, 1]
/** The groups of messages whose times a log remembers. When there are more, neighbors are merged. */
const MAX_TIMES = 128
/**
 * A merged group covers at most this part of its age. So a log remembers any time, and recent ones exactly.
 */
const MERGED_PART = 0.2

/** Why messages are missing. */
export type GapReason = 'expired' | 'evicted' | 'slow' | 'publisher-gone' | 'interrupted' | 'closed'

/** Messages that follow each other: the first number, and the time of the last one. */
interface Group {
  readonly seq: number
  readonly at: number
}

function thinned(groups: readonly Group[], now: number): Group[] {
  const merged: Group[] = []
  for (const group of groups) {
    const last = merged.at(-1)
    const before = merged.at(-2)
    const isNear = before !== undefined && group.at - before.at < MERGED_PART * (now - before.at)
    if (last !== undefined && isNear) merged[merged.length - 1] = { seq: last.seq, at: group.at }
    else merged.push(group)
  }
  return merged
}

/** A stream in memory. */
export class Log {
  readonly topic: string
  last: number
  lastAt = Number.NEGATIVE_INFINITY
  /** The newest message that expired here. */
  expired = 0
  /** The messages that are kept, in order. */
  kept: Message[] = []
  #times: Group[] = []

  /** Numbers before the first one belong to a log of the same topic that was forgotten. */
  constructor(topic: string, first = 1) {
    this.topic = topic
    this.last = first - 1
  }

  /** Notes that a message was published. */
  note(seq: number, at: number): void {
    this.last = seq
    this.lastAt = at
    if (this.#times.at(-1)?.at === at) return
    this.#times.push({ seq, at })
    if (this.#times.length > MAX_TIMES) this.#times = thinned(this.#times, at)
  }

  /**
   * Where somebody begins who wants everything since a time, and up to `history` older messages. When it is
   * not exactly known what was published since then, it begins earlier.
   */
  startFor(since: number, history: number, now: number): number {
    const start = this.#times.find(({ at }) => at >= since)?.seq ?? this.last + 1
    let first = start
    for (let index = this.kept.length - 1; index >= 0 && start - first < history; index -= 1) {
      const { seq, expiresAt } = this.kept[index] as Message
      if (seq === first - 1 && expiresAt > now) first = seq
    }
    return first
  }

  /** The kept messages with these numbers, in order, up to `maxBytes` but at least one. */
  read(from: number, to: number, now: number, maxBytes: number): Message[] {
    const found: Message[] = []
    let bytes = 0
    for (const message of this.kept) {
      if (message.seq < from || message.expiresAt <= now) continue
      bytes += sizeOf(message)
      if (message.seq > to || (found.length > 0 && bytes > maxBytes)) break
      found.push(message)
    }
    return found
  }
}

/** All messages that a node keeps. */
export class Store {
  /** The logs with messages. */
  readonly #logs = new Set<Log>()
  readonly #maxBytes: number
  #bytes = 0

  constructor(maxBytes = MAX_BYTES) {
    this.#maxBytes = maxBytes
  }

  get bytes(): number {
    return this.#bytes
  }

  /**
   * Adds a message that is newer than all others of its log, of which it keeps the newest `keep`. Nobody else
   * may change the bytes of its body, and they are not a part of a larger buffer, which would stay in memory.
   */
  add(log: Log, message: Message, keep: number): void {
    log.note(message.seq, message.at)
    log.kept.push(message)
    this.#logs.add(log)
    this.#bytes += sizeOf(message)
    // A long list is slow to shorten, so that happens only now and then.
    if (log.kept.length > keep + keep / 16) this.#drop(log, log.kept.length - keep)
    if (this.#bytes > this.#maxBytes) this.#evict()
  }

  /** Forgets all messages of a log. */
  delete(log: Log): void {
    this.#drop(log, log.kept.length)
  }

  /** Forgets what has expired. */
  expire(now: number): void {
    for (const log of this.#logs) {
      const expired = log.kept.filter(({ expiresAt }) => expiresAt <= now)
      if (expired.length === 0) continue
      log.expired = expired.at(-1)?.seq ?? 0
      log.kept = log.kept.filter(({ expiresAt }) => expiresAt > now)
      this.#removed(log, expired)
    }
  }

  #evict(): void {
    const leftBytes = EVICT_TO * this.#maxBytes
    for (const part of EVICTED_PARTS)
      for (const log of this.#logs)
        if (this.#bytes > leftBytes) this.#drop(log, Math.floor(part * (log.kept.length - 1)))
    for (const log of this.#logs) if (this.#bytes > leftBytes) this.delete(log)
  }

  /** Forgets the oldest messages of a log. */
  #drop(log: Log, count: number): void {
    this.#removed(log, log.kept.splice(0, count))
  }

  #removed(log: Log, messages: readonly Message[]): void {
    for (const message of messages) this.#bytes -= sizeOf(message)
    if (log.kept.length === 0) this.#logs.delete(log)
  }
}
