/**
 * Circuit breaker for one worker. It opens after several consecutive failures, and then allows one trial
 * after each pause. It has no timers or side effects.
 */

import { Backoff } from './backoff.ts'

const FAILURE_THRESHOLD = 5
/** The pause doubles with each failed trial. */
const FIRST_PAUSE_MS = 1000
export const LONGEST_PAUSE_MS = 8000

export class CircuitBreaker {
  pausesUntil = 0
  #failures = 0
  readonly #backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)

  get isOpen(): boolean {
    return this.#failures >= FAILURE_THRESHOLD
  }

  failed(now: number): void {
    this.#failures += 1
    if (!this.isOpen || now < this.pausesUntil) return
    this.pausesUntil = now + this.#backoff.next()
  }

  reset(): void {
    this.#failures = 0
    this.#backoff.reset()
  }
}
