/**
 * What one subscription gets of one stream (T3). Messages arrive in any order, twice or not at all; the
 * reader hands them out in order and once, and knows what is missing. Somebody else fetches it.
 *
 * It is pure: no clock, no network.
 */

import type { GapReason } from './log.ts'
import { type Message, sizeOf } from './message.ts'

/**
 * The room for messages that wait for handlers. All readers share it. What does not fit is fetched again
 * later.
 */
export interface Room {
  bytes: number
  readonly maxBytes: number
}

/** What a reader lacks. */
export interface Want {
  /** 0 when the reader does not know yet where to begin. */
  readonly from: number
  readonly to: number
}

export class Reader {
  readonly topic: string
  /** The next message to hand out; 0 while it is not known where to begin. */
  next: number
  /** The highest number that is known to exist. */
  last = 0
  /** Since when it lacks something, while it does. */
  lacksSince: number | undefined
  /** Whether messages were dropped here because the handler is slow. */
  #wasFull = false
  readonly #waiting = new Map<number, Message>()
  readonly #room: Room

  constructor(topic: string, next: number, room: Room) {
    this.topic = topic
    this.next = next
    this.#room = room
  }

  /** Whether this message is the next one, and none waits. Then it counts as handed out. */
  pass({ seq }: Message): boolean {
    if (seq !== this.next || this.#waiting.size > 0) return false
    this.last = Math.max(this.last, seq)
    this.next += 1
    this.lacksSince = undefined
    return true
  }

  add(message: Message): void {
    const { seq } = message
    this.last = Math.max(this.last, seq)
    if (seq < this.next || this.#waiting.has(seq)) return
    const sizeBytes = sizeOf(message)
    // The next one always fits, or nothing would move.
    if (seq !== this.next && this.#room.bytes + sizeBytes > this.#room.maxBytes) {
      this.#wasFull = true
      return
    }
    this.#room.bytes += sizeBytes
    this.#waiting.set(seq, message)
  }

  /** The next message, when it is there. */
  take(): Message | undefined {
    const message = this.#waiting.get(this.next)
    if (message === undefined) return undefined
    this.#drop(message)
    this.next += 1
    this.lacksSince = undefined
    return message
  }

  /** What has to be fetched before the next message can be handed out. */
  get want(): Want | undefined {
    if (this.next === 0) return { from: 0, to: Number.MAX_SAFE_INTEGER }
    if (this.next > this.last || this.#waiting.has(this.next)) return undefined
    return { from: this.next, to: this.#firstWaiting() - 1 }
  }

  /** Whether all messages that are known to exist have arrived. */
  get isWhole(): boolean {
    return this.next !== 0 && this.next + this.#waiting.size > this.last
  }

  /** Begins here, unless it has begun already. */
  begin(seq: number): void {
    if (this.next === 0) this.#skipTo(seq)
  }

  /**
   * Gives up what is missing up to this number, and says what that was. The numbers are unknown when it never
   * learned where to begin.
   */
  skip(to: number, reason: GapReason): { first?: number; last?: number; reason: GapReason } {
    const first = this.next
    const last = Math.min(Math.max(first, to), this.#firstWaiting() - 1)
    const why = this.#wasFull && reason === 'evicted' ? 'slow' : reason
    this.#skipTo(last + 1)
    return first === 0 ? { reason: why } : { first, last, reason: why }
  }

  /** Forgets what waits. From now on, it takes nothing and lacks nothing. */
  close(): void {
    this.#skipTo(Number.POSITIVE_INFINITY)
  }

  #skipTo(seq: number): void {
    this.next = seq
    this.#wasFull = false
    this.lacksSince = undefined
    for (const message of this.#waiting.values()) if (message.seq < seq) this.#drop(message)
  }

  /** The lowest number that waits here. */
  #firstWaiting(): number {
    let first = Number.MAX_SAFE_INTEGER
    for (const seq of this.#waiting.keys()) first = Math.min(first, seq)
    return first
  }

  #drop(message: Message): void {
    this.#waiting.delete(message.seq)
    this.#room.bytes -= sizeOf(message)
  }
}
