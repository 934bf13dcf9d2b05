/**
 * Exponential backoff: delays that double from `firstMs` up to `longestMs`. The caller does the waiting.
 */

export class Backoff {
  readonly #firstMs: number
  readonly #longestMs: number
  #nextMs: number

  constructor(firstMs: number, longestMs: number) {
    this.#firstMs = firstMs
    this.#longestMs = longestMs
    this.#nextMs = firstMs
  }

  /** Returns the next delay, in milliseconds. */
  next(): number {
    const ms = this.#nextMs
    this.#nextMs = Math.min(2 * ms, this.#longestMs)
    return ms
  }

  /** Restarts at `firstMs`. Call after a success. */
  reset(): void {
    this.#nextMs = this.#firstMs
  }
}
