/**
 * Tracks whether the store keeps up with the renewals of one node or client (P8). Once it falls behind, new
 * locks and retried renewals would lengthen its queue until all locks are lost.
 */

import type { StoreHost } from './retry.ts'

/** A first attempt gets this share of the `ttl` or this multiple of the last latency, whichever is more. */
const ATTEMPT_SHARE = 1 / 8
const ATTEMPT_FACTOR = 3
/** Estimated queueing delay per held lock, which applies before any renewal has measured it. */
const QUEUE_ESTIMATE = { eachMs: 5, mostMs: 1000 }
/** A renewal is late once it exceeds both this share of the `ttl` and this multiple of the fastest one. */
const LATE = { share: 1 / 12, factor: 1.5 }
/** This few locks cannot overload a store, so they delay new locks only while a late renewal is in flight. */
const FEW_LOCKS = 4
/** How long a finished late renewal still counts. Otherwise new locks would fill the gap until the next. */
const COOLDOWN = { share: 1 / 3, mostMs: 1000 }

export class RenewalLoadMonitor {
  readonly #host: StoreHost
  readonly #leases: { readonly size: number }
  #lateCount = 0
  #lateUntil = Number.NEGATIVE_INFINITY
  #latestMs = 0
  #fastestMs: number | undefined

  constructor(host: StoreHost, leases: { readonly size: number }) {
    this.#host = host
    this.#leases = leases
  }

  get isLate(): boolean {
    return this.#lateCount > 0 || (this.#leases.size > FEW_LOCKS && this.#host.now < this.#lateUntil)
  }

  /** True if renewals are slow although few locks are held, so that the cause is the store itself. */
  isStoreSlow(ttl: number): boolean {
    return this.#leases.size <= FEW_LOCKS && this.#latestMs >= ttl * ATTEMPT_SHARE
  }

  /** Runs and times a renewal that was due at `plannedAt`. `renew` receives its first attempt's timeout. */
  async run<Result>(
    ttl: number,
    plannedAt: number,
    renew: (tryMs: number) => Promise<Result>,
  ): Promise<Result> {
    const host = this.#host
    const startedAt = host.now
    const queueMs = Math.min(QUEUE_ESTIMATE.mostMs, QUEUE_ESTIMATE.eachMs * this.#leases.size)
    const tryMs = Math.max(ttl * ATTEMPT_SHARE, ATTEMPT_FACTOR * this.#latestMs, queueMs)
    const lateAt = plannedAt + Math.max(ttl * LATE.share, LATE.factor * (this.#fastestMs ?? 0))
    let isLate = false
    const cancel = host.after(Math.max(0, lateAt - startedAt), () => {
      isLate = true
      this.#lateCount += 1
    })
    try {
      const result = await renew(tryMs)
      // Capped at one attempt, because a longer time measures an outage rather than load.
      this.#latestMs = Math.min(host.now - startedAt, tryMs)
      this.#fastestMs = Math.min(this.#fastestMs ?? tryMs, this.#latestMs)
      if (isLate) this.#lateUntil = host.now + Math.min(COOLDOWN.mostMs, ttl * COOLDOWN.share)
      return result
    } finally {
      cancel()
      if (isLate) this.#lateCount -= 1
    }
  }
}
