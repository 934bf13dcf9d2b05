/**
 * How many acquisitions and releases a serving member has at its engine at a time (P8). Each caller paces
 * only itself, so together they would fill the queue of the engine, where renewals cannot overtake them. Here
 * they can, and a request that is repeated while it waits costs no transaction.
 */

import { Fifo } from '../../../base/fifo.ts'
import type { Host } from '../../../node/host.ts'

const COUNT = { least: 4, most: 1024 }
/** A commit may take this multiple of its time in a quiet engine, plus `QUEUE_MS`. */
const QUIET_FACTOR = 1.5
const QUEUE_MS = 25
/** The quiet time rises by at most this share of the time that passes: a queue of renewals is not quiet. */
const RISE = 1 / 100
/** A longer time in a quiet engine is an outage. */
const LONGEST_QUIET_MS = 500
const MAX_WAITING = 50_000

export class LockPace {
  readonly #clock: Pick<Host, 'now'>
  readonly #waiting = { release: new Fifo<() => void>(), acquire: new Fifo<() => void>() }
  #allowed = COUNT.least
  #open = 0
  #measuredAt = 0
  #quietMs = LONGEST_QUIET_MS

  constructor(clock: Pick<Host, 'now'>) {
    this.#clock = clock
  }

  get isFull(): boolean {
    return this.#waiting.release.size + this.#waiting.acquire.size >= MAX_WAITING
  }

  /** Runs `commit` when there is room, releases first. It resolves with whether the engine has written. */
  async run(kind: 'release' | 'acquire', commit: () => Promise<boolean>): Promise<boolean> {
    if (this.#open < this.#allowed) this.#open += 1
    else await new Promise<void>((admit) => this.#waiting[kind].push(admit))
    const [count, startedAt] = [this.#open, this.#clock.now]
    try {
      const hasWritten = await commit()
      if (hasWritten) this.#measure(count, Math.max(1, this.#clock.now - startedAt))
      return hasWritten
    } finally {
      this.#open -= 1
      this.#admit()
    }
  }

  /** Little's law, as in caller/admission.ts. */
  #measure(count: number, ms: number): void {
    const { now } = this.#clock
    const riseMs = count <= COUNT.least ? RISE * (now - this.#measuredAt) : 0
    this.#measuredAt = now
    this.#quietMs = Math.min(ms, this.#quietMs + riseMs, LONGEST_QUIET_MS)
    const factor = (QUIET_FACTOR * this.#quietMs + QUEUE_MS) / ms
    const kept = factor < 1 ? COUNT.least : this.#allowed
    this.#allowed = Math.min(COUNT.most, Math.max(kept, count * factor))
  }

  #admit(): void {
    while (this.#open < this.#allowed) {
      const admit = this.#waiting.release.shift() ?? this.#waiting.acquire.shift()
      if (admit === undefined) return
      this.#open += 1
      admit()
    }
  }
}
