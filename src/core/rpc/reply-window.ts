/**
 * Limits the calls on a link that is full of replies, whose size a caller cannot know in advance. The replies
 * that arrive ahead of a late mark (delay-probe.ts) show how many the link carries. By Little's law, that
 * rate gives the number of calls that keep it busy.
 *
 * Only the calls after the last settled one count, or a few long calls would starve the quick ones.
 */

import type { Sample } from './delay-probe.ts'

/** Fewer replies with long gaps between them may just be a worker that computes. */
const MIN_REPLIES = 3
/** The factor by which the rate grows when it has left the link idle. */
const GROWTH = 4
/** Calls are paced slightly faster than the link carries their replies, so that it stays busy. */
const PACING_GAIN = 1.25

export class ReplyWindow {
  /** Infinity until replies have filled the link. */
  callsPerMs = Number.POSITIVE_INFINITY
  /** When replies last filled the link. */
  fullAt = Number.NEGATIVE_INFINITY
  #measuredAt = 0
  #resetAt = 0
  #sentCount = 0
  #settledCount = 0
  /** The latency of a call without its time in queues: the round trip and its handler. */
  #serviceMs = 0
  /** A leaky bucket of recent calls. Slow handlers would answer a whole window at once, and too late. */
  #burst = { at: 0, calls: 0 }
  /** Since when the window has been closed without a sign that the link is full. */
  #closedAt: number | undefined

  /** The number of calls after the last settled one. */
  get openCount(): number {
    return this.#sentCount - this.#settledCount
  }

  /** Counts a call as sent, and returns its position. */
  add(): number {
    this.#sentCount += 1
    this.#burst.calls += 1
    return this.#sentCount
  }

  isLast(position: number): boolean {
    return position === this.#sentCount
  }

  /** Called when the call at `position` has settled. `serviceMs` is undefined if it got no answer. */
  settled(position: number, serviceMs: number | undefined): void {
    if (position <= this.#settledCount) return
    this.#settledCount = position
    if (serviceMs !== undefined) this.#serviceMs = Math.max(0, serviceMs)
  }

  /** True if the reply to one more call would wait longer than `targetMs`, or come later than `maxMs`. */
  isClosed(now: number, targetMs: number, maxMs: number): boolean {
    const { callsPerMs, openCount } = this
    if (callsPerMs === Number.POSITIVE_INFINITY) return false
    const drained = PACING_GAIN * callsPerMs * (now - this.#burst.at)
    this.#burst = { at: now, calls: Math.max(0, Math.min(openCount, this.#burst.calls - drained)) }
    const isClosed =
      this.#burst.calls >= callsPerMs * targetMs ||
      openCount >= callsPerMs * Math.min(this.#serviceMs + targetMs, maxMs)
    if (isClosed) this.#closedAt ??= now
    return isClosed
  }

  /** Forgets that the link was full, and the marks that were sent until now. The rate stays known. */
  reset(now: number): void {
    this.fullAt = Number.NEGATIVE_INFINITY
    this.#resetAt = now
  }

  /** Called when no call waits any longer. */
  opened(): void {
    this.#closedAt = undefined
  }

  /** `wasFull` is true if the link was recently full, so that a single reply is evidence enough. */
  measure(now: number, sample: Sample, targetMs: number, wasFull: boolean): void {
    const { mark, delayMs, elapsedMs, replyingMs } = sample
    if (mark.sentAt < this.#resetAt) return
    const isBehindReplies = mark.replyBytes > mark.aheadBytes
    const isFull = isBehindReplies && mark.replies >= MIN_REPLIES && replyingMs > targetMs / 2
    // Of the marks in one frame, only the oldest has waited for the whole frame.
    if (isFull && now > this.#measuredAt) {
      this.callsPerMs = mark.replies / (now - mark.sentAt)
      this.#measuredAt = now
    }
    if (isFull || (wasFull && isBehindReplies && delayMs > targetMs / 8)) {
      this.fullAt = now
      this.#closedAt = undefined
    } else if (mark.sentAt > (this.#closedAt ?? now) + this.#serviceMs + targetMs / 2) {
      // The link has become faster, or the replies smaller or slower. A local stall may have hidden a queue.
      this.callsPerMs *= elapsedMs > targetMs / 2 ? PACING_GAIN : GROWTH
      if (wasFull) this.fullAt = now
      this.#closedAt = undefined
    }
  }
}
