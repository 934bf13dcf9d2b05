/**
 * Lets a send wait for libzmq's I/O thread instead of for the next event-loop turn.
 *
 * A burst reaches the high-water mark before that thread has moved the first frames to the kernel. The rest
 * then follows in later turns, a few frames in each. In a program that computes between its turns, calls miss
 * their deadlines on an idle link. A higher mark would let control messages wait behind more data instead.
 */

import { performance } from '../os/real-timers.ts'

/** A send that took this long has waited for a computation, or for a slow link. */
const SLOW_SEND_MS = 20
/** The share of such a send's time that later sends may block. On a slow link, that time is wasted. */
const BLOCKING_SHARE = 0.05
const MAX_BLOCKING_MS = 25
const PAUSE_MS = 0.05

let cell: Int32Array | undefined

export class SendWait {
  #budgetMs = 0
  #startedAt = 0

  /** Called before a send. Blocks until the socket is writable, if a slow send has left time for that. */
  before(socket: { readonly writable: boolean }): void {
    this.#startedAt = performance.now()
    while (this.#budgetMs > 0 && !socket.writable) {
      cell ??= new Int32Array(new SharedArrayBuffer(4))
      Atomics.wait(cell, 0, 0, PAUSE_MS)
      const now = performance.now()
      this.#budgetMs -= now - this.#startedAt
      this.#startedAt = now
    }
  }

  /** Called when the socket has taken the message. */
  after(): void {
    const tookMs = performance.now() - this.#startedAt
    if (tookMs >= SLOW_SEND_MS) this.#budgetMs = Math.min(MAX_BLOCKING_MS, tookMs * BLOCKING_SHARE)
    // An unused budget runs out, because asking the socket costs a system call.
    else this.#budgetMs -= tookMs
  }
}
