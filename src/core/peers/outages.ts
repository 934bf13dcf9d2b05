/**
 * Records the outages of one link: their number, the longest one and their sum. An outage begins when an open
 * link closes, and ends when it opens again. A link that ends after a GOODBYE of either side has no outage.
 */

const LATE_GOODBYE_MS = 1000

/** Times are in milliseconds. */
export class LinkOutageStats {
  #count = 0
  #isLeaving = false
  #longestMs = 0
  #totalMs = 0
  #openedAt: number | undefined
  #closedAt: number | undefined

  opened(now: number): void {
    if (this.#openedAt !== undefined) return
    this.#openedAt = now
    this.#isLeaving = false
    if (this.#closedAt === undefined) return
    const lostMs = now - this.#closedAt
    this.#closedAt = undefined
    this.#longestMs = Math.max(this.#longestMs, lostMs)
    this.#totalMs += lostMs
  }

  closed(now: number): void {
    if (this.#openedAt === undefined) return
    this.#openedAt = undefined
    if (this.#isLeaving) return
    this.#closedAt = now
    this.#count += 1
  }

  /** One side has said GOODBYE. On another connection, that may arrive just after the link has closed. */
  leaving(now: number): void {
    this.#isLeaving = true
    if (this.#closedAt === undefined || now - this.#closedAt > LATE_GOODBYE_MS) return
    this.#closedAt = undefined
    this.#count -= 1
  }

  /** How long the link has been open without interruption; undefined while it is not open. */
  openMs(now: number): number | undefined {
    return this.#openedAt === undefined ? undefined : now - this.#openedAt
  }

  /** Returns the statistics of all outages, including an ongoing one. */
  summary(now: number): { readonly count: number; readonly longestMs: number; readonly totalMs: number } {
    const currentMs = this.#closedAt === undefined ? 0 : now - this.#closedAt
    return {
      count: this.#count,
      longestMs: Math.max(this.#longestMs, currentMs),
      totalMs: this.#totalMs + currentMs,
    }
  }
}
