/**
 * A timer that lets the event loop poll for I/O before it fires. After a stall, Node.js runs expired timers
 * before it reads sockets, so an ordinary timer would report a timeout although the reply has already
 * arrived.
 */

import { STALL_MS } from '../base/clock.ts'
import { clearImmediate, clearTimeout, performance, setImmediate, setTimeout } from './real-timers.ts'

export class AfterIoTimer {
  #timeout: NodeJS.Timeout | undefined
  #immediate: NodeJS.Immediate | undefined

  /**
   * Calls `callback` after `delayMs` and one I/O poll, unless `set` or `clear` is called first. If the event
   * loop was blocked, waits another `graceMs`, for work that takes several turns.
   */
  set(delayMs: number, callback: () => void, graceMs = 0): void {
    this.clear()
    const dueAt = performance.now() + delayMs
    this.#timeout = setTimeout(() => {
      if (graceMs > 0 && performance.now() - dueAt > STALL_MS) this.set(graceMs, callback)
      else this.#immediate = setImmediate(callback)
    }, delayMs)
  }

  clear(): void {
    clearTimeout(this.#timeout)
    clearImmediate(this.#immediate)
  }
}
