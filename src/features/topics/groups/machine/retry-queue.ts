/**
 * Holds the entries whose handler has failed until their next attempt, and prefers another worker for it
 * (G22). An entry keeps its ordering key meanwhile. No I/O.
 */

import { DeadlineQueue, type Timed } from '../../../../base/deadlines.ts'
import { Fifo } from '../../../../base/fifo.ts'
import type { Entry } from '../ledger.ts'

/** An entry that holds the lock of its ordering key. */
export interface ReadyEntry {
  readonly entry: Entry
  readonly key: string | undefined
}

export class RetryQueue {
  readonly #paused = new DeadlineQueue<ReadyEntry & Timed>()
  /** The entries whose pause is over, by the worker at which they have failed last. */
  readonly #due = new Map<string | undefined, Fifo<ReadyEntry>>()

  /** When the next pause ends. */
  get dueAt(): number {
    return this.#paused.next
  }

  get hasDue(): boolean {
    return this.#due.size > 0
  }

  add(ready: ReadyEntry): void {
    this.#paused.set({ ...ready, dueAt: 0, dueIndex: -1 }, ready.entry.retryAt ?? 0)
  }

  endPauses(now: number): void {
    this.#paused.takeDue(now, (ready) => {
      const line = this.#due.get(ready.entry.failedAt) ?? new Fifo<ReadyEntry>()
      line.push(ready)
      this.#due.set(ready.entry.failedAt, line)
    })
  }

  /** Removes and returns a due entry that `fits`, and that has not last failed at the worker `avoided`. */
  take(avoided: string | undefined, fits: (entry: Entry) => boolean): ReadyEntry | undefined {
    for (const [failedAt, line] of this.#due) {
      const ready = line.first as ReadyEntry
      if ((avoided !== undefined && failedAt === avoided) || !fits(ready.entry)) continue
      line.shift()
      if (line.first === undefined) this.#due.delete(failedAt)
      return ready
    }
    return undefined
  }
}
