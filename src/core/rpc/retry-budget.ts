/**
 * The retry budget of one peer is a token bucket filled by requests and answers. While a peer does not
 * answer, retries stay below a tenth of the requests, so that they do not overload it when it returns. gRPC
 * (proposal A6) and Finagle do the same.
 */

/**
 * Slightly below 0.1, so that retries stay under a tenth of the load in any period with 300 requests, even
 * counting saved tokens.
 */
const TOKENS_PER_REQUEST = 0.09
/** Enough to retry every lost message at a loss rate of one third. */
const TOKENS_PER_ANSWER = 1
/** The size of the bucket, which starts full: three retries for a single request. */
const CAPACITY = 3

/** The retry budget of one peer. */
export class RetryBudget {
  #tokens = CAPACITY

  /** Called for each new operation. */
  offered(): void {
    this.#tokens = Math.min(CAPACITY, this.#tokens + TOKENS_PER_REQUEST)
  }

  /** Called for each reply or rejection from the peer. */
  answered(): void {
    this.#tokens = Math.min(CAPACITY, this.#tokens + TOKENS_PER_ANSWER)
  }

  /** Takes one token. Returns false when there is none. */
  take(): boolean {
    if (this.#tokens < 1) return false
    this.#tokens -= 1
    return true
  }
}
