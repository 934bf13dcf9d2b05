/**
 * Reports peers that read more slowly than this node sends (L19). Heartbeats would reveal that much later,
 * while the send queue uses memory and callers wait. Being reported as slow causes no message loss.
 */

import type { ConnectionId } from '../../base/ids.ts'
import type { DetectorEvent } from './detector.ts'

/** A peer is slow when a frame for it has been queued this long. */
export const SLOW_MS = 500
/** A peer stops being slow after this long without a frame that has been queued for SLOW_MS. */
export const SLOW_OVER_MS = 1000

/** A send queue whose next frame is waiting for the peer to read. */
export interface Waiting {
  readonly connection: ConnectionId
  readonly since: number
  readonly queuedBytes: number
}

export interface SlowEvent {
  readonly kind: 'peer-slow'
  readonly peer: string
  readonly slow: boolean
  /** Bytes queued on the peer's connection. */
  readonly queuedBytes: number
}

/** All reports about the state of peers. */
export type LivenessEvent = DetectorEvent | SlowEvent

/** A connection is listed twice if calls wait for its window while a frame waits in its send queue. */
function sumBytes(queues: readonly Waiting[], connection: ConnectionId): number {
  return queues.reduce((sum, queue) => sum + (queue.connection === connection ? queue.queuedBytes : 0), 0)
}

export class SlowPeerDetector {
  /** By slow peer: when one of its frames was last found queued for too long. */
  readonly #lastSlowAt = new Map<string, number>()
  #checkedAt = Number.POSITIVE_INFINITY
  readonly #peerAt: (connection: ConnectionId) => string | undefined
  readonly #emit: (event: SlowEvent) => void

  constructor(peerAt: (connection: ConnectionId) => string | undefined, emit: (event: SlowEvent) => void) {
    this.#peerAt = peerAt
    this.#emit = emit
  }

  /** Call this regularly. */
  check(now: number, queues: readonly Waiting[]): void {
    for (const { connection, since } of queues) {
      // A frame that the last check did not see may have waited only for a stall of this process.
      const peer = now - since < SLOW_MS || since > this.#checkedAt ? undefined : this.#peerAt(connection)
      if (peer === undefined) continue
      if (!this.#lastSlowAt.has(peer))
        this.#emit({ kind: 'peer-slow', peer, slow: true, queuedBytes: sumBytes(queues, connection) })
      this.#lastSlowAt.set(peer, now)
    }
    this.#checkedAt = now
    for (const [peer, at] of this.#lastSlowAt) {
      if (now - at < SLOW_OVER_MS) continue
      this.#lastSlowAt.delete(peer)
      this.#emit({ kind: 'peer-slow', peer, slow: false, queuedBytes: 0 })
    }
  }
}
