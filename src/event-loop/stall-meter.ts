/**
 * Measures how long the event loop was blocked, by how late the driver's alarm is.
 */

/**
 * An alarm that is later than this means that the event loop was blocked. In that case the sockets are read
 * before any deadline is checked.
 */
export const LATE_ALARM_MS = 50

export class StallMeter {
  /** Baseline for event-loop lag: when the alarm is due or, until it is set again, when it fired. */
  lateFrom = Number.POSITIVE_INFINITY
  #totalMs = 0
  #count = 0
  /** One for each store session, MQTT endpoint and bridge. `sumMs` is the stall time not yet reported. */
  readonly #watches = new Set<{ readonly minMs: number; sumMs: number; listener(ms: number): void }>()
  readonly #onStall: (now: number, ms: number) => void

  constructor(onStall: (now: number, ms: number) => void) {
    this.#onStall = onStall
  }

  get isWatched(): boolean {
    return this.#watches.size > 0
  }

  /** Returns the total stall time, and notifies the listeners of a new stall. */
  measure(now: number): number {
    const lateMs = now - this.lateFrom
    if (lateMs <= LATE_ALARM_MS) return this.#totalMs
    this.#totalMs += lateMs
    this.#count += 1
    this.#onStall(now, lateMs)
    this.lateFrom = now
    for (const watch of this.#watches) {
      watch.sumMs += lateMs
      if (watch.sumMs < watch.minMs) continue
      const { sumMs } = watch
      watch.sumMs = 0
      watch.listener(sumMs)
    }
    return this.#totalMs
  }

  /** Like `measure`, but notifies nobody, so it is safe while the core runs. */
  peek(now: number): number {
    return this.#totalMs + Math.max(0, now - this.lateFrom)
  }

  /** Each stall still counts as LATE_ALARM_MS, so that waits also end if every turn is long. */
  awakeMs(now: number): number {
    return now - this.measure(now) + LATE_ALARM_MS * this.#count
  }

  /** A stall may be measured in parts, so these are summed until `resetSums`. */
  watch(now: number, minMs: number, listener: (ms: number) => void): () => void {
    this.measure(now)
    const watch = { minMs, sumMs: 0, listener }
    this.#watches.add(watch)
    return () => void this.#watches.delete(watch)
  }

  resetSums(): void {
    for (const watch of this.#watches) watch.sumMs = 0
  }
}
