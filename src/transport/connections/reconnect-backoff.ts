/**
 * Reconnect delays of a link: almost none after a stable connection breaks, then exponential backoff. Jitter
 * keeps peers that were disconnected together from all redialing at the same time.
 */

import { type LinkRuntime, REAL_RUNTIME } from '../os/link-runtime.ts'
import type { TransportSettings } from '../settings.ts'

type BackoffSettings = Pick<TransportSettings, 'redialMs' | 'redialMaxMs'>

/**
 * Delay before the first reconnect. The listening socket of a killed process briefly outlives its
 * connections, and accepts and resets new ones, so an immediate attempt would not be refused.
 */
export const MIN_RECONNECT_MS = 10

/**
 * A connection that was up for less than this counts as a failed attempt. Otherwise a link would redial
 * without backoff if the peer accepts and then closes every connection.
 */
const STABLE_MS = 250

export class ReconnectBackoff {
  readonly #settings: BackoffSettings
  readonly #runtime: LinkRuntime
  #maxDelayMs = 0
  #upSince = 0

  constructor(settings: BackoffSettings, runtime = REAL_RUNTIME) {
    this.#runtime = runtime
    this.#settings = settings
  }

  up(): void {
    this.#upSince = this.#runtime.now()
  }

  /** Returns the delay after an established connection broke. */
  afterBreak(): number {
    if (this.#runtime.now() - this.#upSince < STABLE_MS) return this.afterFailure()
    this.#maxDelayMs = 0
    return MIN_RECONNECT_MS
  }

  /** Returns the delay after a failed attempt: 50 to 100% of a maximum that doubles each time. */
  afterFailure(): number {
    const { redialMs, redialMaxMs } = this.#settings
    this.#maxDelayMs = Math.min(redialMaxMs, Math.max(redialMs, this.#maxDelayMs * 2))
    return this.#maxDelayMs * (0.5 + this.#runtime.random() / 2)
  }
}
