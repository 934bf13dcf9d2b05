/**
 * A socket as a backlog of the scheduler. It delivers what arrives until its slice is used up, and then waits
 * for the next one.
 */

import { scheduler } from './scheduler.ts'
import { turnMeter } from './turn-meter.ts'

/** Counted too, because the time of a message does not include that of receiving it. */
const MAX_MESSAGES = 256
/** Longer than other slices, because it includes the handlers that start at once. */
const MAX_MS = 8

export class ReadSlice {
  /** Asks for the next slice, at whose start `resume` is called. */
  readonly renew: () => void
  #messages = 0
  #ms = 0

  constructor(resume: () => void) {
    this.renew = scheduler.backlog('reading', () => {
      this.#messages = 0
      this.#ms = 0
      resume()
    })
  }

  get isSpent(): boolean {
    return this.#messages >= MAX_MESSAGES || this.#ms >= MAX_MS
  }

  /** Counts one message, and the time that its handling took. */
  spend(ms: number): void {
    this.#messages += 1
    this.#ms += ms
    scheduler.noteRead(ms)
    turnMeter.noteRead()
  }
}
