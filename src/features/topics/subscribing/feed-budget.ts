/**
 * Keeps the subscriptions of a node within its heap (T25). It counts the feeds that can be parked.
 */

/** Up to this number, no feed is parked, because that costs time for each message. */
const MAX_IDLE_FEEDS = 16_384
/**
 * Above the number of messages that the node's buffer holds, so that only a small heap is the tighter limit.
 */
const MAX_BUSY_FEEDS = 400_000
/** About four times what a feed with one message takes. */
const HEAP_PER_BUSY_FEED = 2000
/** The heap of a client's subscription at its node: idle, and for each message that awaits the client. */
const CLIENT = { idleBytes: 10_700, messageBytes: 300, maxMessages: 1024 }
const FEED_BYTES = 330
/** Above this share of its limit, V8 may give up on a heap. */
const USABLE_SHARE = 0.8

export class FeedBudget {
  active = 0
  parked = 0
  readonly #host: { readonly heapBytes: number }
  #heapFeeds: number | undefined

  constructor(host: { readonly heapBytes: number }) {
    this.#host = host
  }

  get parksIdle(): boolean {
    return this.active > MAX_IDLE_FEEDS
  }

  /** True if a feed is parked right after a delivery, although its topic may be busy. */
  get parksUsed(): boolean {
    return this.#exceeds(1 / 2)
  }

  /** True if feeds that lack messages are parked too, and fetch them later. */
  get isCrowded(): boolean {
    return this.#exceeds(1)
  }

  #exceeds(share: number): boolean {
    if (!this.parksIdle) return false
    this.#heapFeeds ??= this.#host.heapBytes / HEAP_PER_BUSY_FEED
    // A publisher may be gone before a fetch, so messages wait here if one for every feed fits into the heap.
    const fitsAll = this.active + this.parked <= 2 * this.#heapFeeds
    return this.active > share * (fitsAll ? MAX_BUSY_FEEDS : Math.min(MAX_BUSY_FEEDS, this.#heapFeeds))
  }

  /**
   * True if this many subscriptions of clients leave room for one message on each of their topics. Those that
   * would fit without parking are always admitted.
   */
  admits(count: number): boolean {
    const { heapBytes } = this.#host
    const [feeds, idleBytes] = [this.active + this.parked, count * CLIENT.idleBytes]
    const bufferBytes = Math.min(feeds, count * CLIENT.maxMessages) * CLIENT.messageBytes
    return (
      idleBytes + feeds * FEED_BYTES < USABLE_SHARE * heapBytes || idleBytes + bufferBytes < heapBytes / 5
    )
  }
}
