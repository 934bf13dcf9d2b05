/**
 * Reorder buffer for one stream of one subscription (T3). Messages may arrive out of order, twice or never.
 * The reader emits each once, in order, and tracks the missing ones for GapRepair. It does no I/O.
 */

import type { GapReason } from '../gap.ts'
import { type Message, sizeOf } from '../protocol/message.ts'

/** Counts the bytes buffered for one handler. Messages over the limit are dropped and refetched (T12). */
export class BufferQuota {
  bytes = 0
  readonly #maxBytes: number
  readonly #node: BufferQuota | undefined

  /** `node` is the parent quota, shared by all subscriptions. */
  constructor(maxBytes: number, node?: BufferQuota) {
    this.#maxBytes = maxBytes
    this.#node = node
  }

  /** An empty buffer is never full, even if the parent quota is exhausted. */
  get isFull(): boolean {
    return this.bytes >= this.#maxBytes || (this.bytes > 0 && this.#node?.isFull === true)
  }

  add(bytes: number): void {
    this.bytes += bytes
    this.#node?.add(bytes)
  }
}

/** `arrival` is the message's position among all live messages received. Undefined if it was fetched. */
type Arrived = Message & { readonly arrival: number | undefined }

export class OrderedStreamReader {
  readonly topic: string
  /** The next sequence number to emit, or 0 while the start is unknown. */
  next: number
  /** True if `begin` skipped earlier messages. */
  isLate = false
  /** The highest sequence number known to exist. */
  last = 0
  /** The awake time of the first failed fetch of the missing messages. Cleared on progress. */
  lacksSince: number | undefined
  /** True if messages were dropped because the buffer was full, and have not been refetched yet. */
  #wasFull = false
  /** Messages up to this sequence number may have been skipped. */
  #skippedTo: number
  #outOfOrder: Map<number, Arrived> | undefined
  readonly #quota: BufferQuota

  constructor(topic: string, next: number, quota: BufferQuota) {
    this.topic = topic
    this.next = next
    this.#skippedTo = next - 1
    this.#quota = quota
  }

  /** Returns true if the message is emitted now. Fetched messages (no `arrival`) bypass the quota. */
  add(message: Message, arrival?: number): boolean {
    const { seq } = message
    if (seq === 1) this.begin(1)
    this.last = Math.max(this.last, seq)
    if (seq < this.next || this.#outOfOrder?.has(seq)) return false
    if (arrival !== undefined && (this.#quota.isFull || (this.#wasFull && seq > this.next))) {
      this.#wasFull = true
      return false
    }
    if (seq === this.next) {
      this.#moveTo(seq + 1)
      return true
    }
    this.#outOfOrder ??= new Map()
    this.#outOfOrder.set(seq, { ...message, arrival })
    this.#quota.add(sizeOf(message))
    return false
  }

  /** Notes a live message for which there is no room. It is fetched later. */
  refuse(seq: number): void {
    if (seq === 1) this.begin(1)
    this.last = Math.max(this.last, seq)
    this.#wasFull ||= seq >= this.next
  }

  /** Removes and returns the next message in sequence, if it is buffered. */
  take(): Arrived | undefined {
    const message = this.#outOfOrder?.get(this.next)
    if (message === undefined) return undefined
    this.#drop(message)
    this.#moveTo(this.next + 1)
    return message
  }

  /** True if this message was definitely emitted, not skipped. */
  hasPassed(seq: number): boolean {
    return seq > this.#skippedTo && seq < this.next
  }

  /** For a message that has arrived: true if a full buffer dropped it and it has not been refetched. */
  hasDropped(seq: number): boolean {
    return this.#wasFull && seq >= this.next && this.#outOfOrder?.has(seq) !== true
  }

  /** True if messages are known to exist that have not been emitted. */
  get hasMissing(): boolean {
    return Math.max(1, this.next) <= this.last
  }

  /** The last sequence number of the missing range that starts at `next`. */
  get lacksUpTo(): number {
    let last = this.last
    for (const seq of this.#outOfOrder?.keys() ?? []) last = Math.min(last, seq - 1)
    return last
  }

  /** Sets the first sequence number to emit, unless the start is already known. */
  begin(seq: number): void {
    if (this.next !== 0) return
    this.isLate = seq > 1
    this.#skipTo(seq)
  }

  /**
   * Skips the missing messages up to `to` and returns the resulting gap. The gap has no sequence numbers if
   * the start was never known.
   */
  skip(to: number, reason: GapReason): { first?: number; last?: number; reason: GapReason } {
    const first = this.next
    const last = Math.min(Math.max(first, to), this.lacksUpTo)
    const why = this.#wasFull && reason === 'evicted' ? 'slow' : reason
    this.#skipTo(last + 1)
    return first === 0 ? { reason: why } : { first, last, reason: why }
  }

  /** Discards buffered messages. A closed reader accepts nothing and reports nothing as missing. */
  close(): void {
    this.#skipTo(Number.POSITIVE_INFINITY)
  }

  #moveTo(seq: number): void {
    this.next = seq
    this.lacksSince = undefined
    if (seq > this.last) this.#wasFull = false
  }

  #skipTo(seq: number): void {
    this.#skippedTo = seq - 1
    this.#moveTo(seq)
    for (const message of this.#outOfOrder?.values() ?? []) if (message.seq < seq) this.#drop(message)
  }

  #drop(message: Message): void {
    this.#outOfOrder?.delete(message.seq)
    if (this.#outOfOrder?.size === 0) this.#outOfOrder = undefined
    this.#quota.add(-sizeOf(message))
  }
}
