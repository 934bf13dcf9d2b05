/**
 * Widens the window of a connection whose round trip limits its transfers (protocol.md, K23). A process that
 * blocks its event loop has only one round trip in each turn, however fast the link is.
 *
 * A link that is the limit spaces its credits evenly. If a whole window is confirmed at once after a pause,
 * the link has run empty meanwhile, and could have carried more.
 */

import { TRANSFER_WINDOW_BYTES } from '../wire/limits.ts'

/** Pauses of `minMs` separate bursts. Only credits within this share of the pause count as simultaneous. */
const PAUSE = { minMs: 50, share: 1 / 4 }
/** A burst that lasts this long, and longer than its pause, shows that the round trip is no limit anymore. */
const FLOWING_MS = 200
/** The window as a multiple of a burst. If a quarter or more stays unconfirmed, the link is the limit. */
const GROWTH = { whenEmpty: 16, whenFull: 2, emptyShare: 3 / 4 }
/** At the rate that a burst has proved, the window takes at most this long. */
const MAX_DRAIN_MS = 4000
const MAX_WINDOW_BYTES = 12 * 1024 * 1024
/** A body up to this size has only one credit before its last (K7). To show a burst, it must leave whole. */
const PROBE_BYTES = 1.5 * TRANSFER_WINDOW_BYTES
/** A window stays valid this long, despite smaller bursts. */
const MAX_AGE_MS = 2000

export class BurstWindow {
  /** When the last credit arrived, or when the connection began to wait for one. */
  quietSince = 0
  /** `pauseMs` is how long the burst was awaited, and `unconfirmedBytes` what was in flight at its start. */
  #burst = { startedAt: 0, lastAt: Number.NEGATIVE_INFINITY, pauseMs: 0, bytes: 0, unconfirmedBytes: 0 }
  #bytes = 0
  #measuredAt = 0

  /** The bytes that may be unconfirmed, or 0 if only the usual windows apply. */
  bytesAt(now: number): number {
    return now - this.#measuredAt < MAX_AGE_MS ? this.#bytes : 0
  }

  /** Called for each credit, which confirms `bytes` of the connection's `unconfirmedBytes`. */
  confirmed(now: number, bytes: number, unconfirmedBytes: number): void {
    const last = this.#burst
    if (now - last.lastAt >= PAUSE.minMs) {
      // Credits that came before the program's turn belong to the same round trip as those after it.
      const earlyBytes = last.pauseMs < PAUSE.minMs && last.lastAt === this.quietSince ? last.bytes : 0
      const pauseMs = now - this.quietSince
      this.#burst = { startedAt: now, lastAt: now, pauseMs, bytes: earlyBytes, unconfirmedBytes }
    }
    const burst = this.#burst
    const isProof = burst.bytes > 0 && burst.bytes + bytes >= TRANSFER_WINDOW_BYTES
    const lastedMs = now - burst.startedAt
    this.quietSince = burst.lastAt = now
    burst.bytes += bytes
    if (lastedMs >= Math.max(FLOWING_MS, burst.pauseMs)) this.#bytes = burst.bytes = 0
    else if (burst.pauseMs >= PAUSE.minMs && lastedMs < PAUSE.share * burst.pauseMs) this.#widen(now, isProof)
  }

  #widen(now: number, isProof: boolean): void {
    const { bytes, unconfirmedBytes, pauseMs } = this.#burst
    const growth = bytes >= GROWTH.emptyShare * unconfirmedBytes ? GROWTH.whenEmpty : GROWTH.whenFull
    const wantedBytes = isProof ? Math.min(growth * bytes, MAX_WINDOW_BYTES) : PROBE_BYTES
    const windowBytes = Math.min(wantedBytes, (bytes * MAX_DRAIN_MS) / pauseMs)
    if (windowBytes < this.bytesAt(now)) return
    this.#bytes = windowBytes
    this.#measuredAt = now
  }
}
