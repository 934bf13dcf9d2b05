/**
 * How code above the core waits. It uses only the timers of its node or client, so it runs in the simulator.
 */

import { listenTo } from './signals.ts'

export interface Timers {
  /** Runs a task once. Returns a function that cancels it. */
  after(ms: number, task: () => void): () => void
}

/**
 * Resolves after this time, or as soon as one of the signals has aborted. It never rejects. Timers end with
 * their node, so code that must get on after `close()` needs a signal.
 */
export function pause(timers: Timers, ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
  const given = signals.filter((signal) => signal !== undefined)
  if (given.some(({ aborted }) => aborted)) return Promise.resolve()
  return new Promise((resolve) => {
    const end = (): void => {
      cancel()
      unlisten()
      resolve()
    }
    const cancel = timers.after(ms, end)
    const unlisten = listenTo(given, end)
  })
}

/** Pauses that double, from `firstMs` up to `longestMs`. */
export class Backoff {
  readonly #firstMs: number
  readonly #longestMs: number
  #nextMs: number

  constructor(firstMs: number, longestMs: number) {
    this.#firstMs = firstMs
    this.#longestMs = longestMs
    this.#nextMs = firstMs
  }

  /** The next pause, in milliseconds. */
  next(): number {
    const ms = this.#nextMs
    this.#nextMs = Math.min(2 * ms, this.#longestMs)
    return ms
  }

  /** After a success, the pauses are short again. */
  reset(): void {
    this.#nextMs = this.#firstMs
  }
}
