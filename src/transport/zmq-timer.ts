/**
 * A timer that lets the event loop read its sockets before it fires. After a blocked turn, Node.js runs
 * expired timers first and reads sockets afterwards. An ordinary timer would therefore report a peer as
 * silent although its answer has already arrived.
 */

import { clearImmediate, clearTimeout, setImmediate, setTimeout } from './real-timers.ts'

export class PatientTimer {
  #timeout: NodeJS.Timeout | undefined
  #immediate: NodeJS.Immediate | undefined

  /**
   * Calls `callback` once, after `delayMs` and one read of the sockets, unless `set` or `clear` is called
   * before.
   */
  set(delayMs: number, callback: () => void): void {
    this.clear()
    this.#timeout = setTimeout(() => {
      this.#immediate = setImmediate(callback)
    }, delayMs)
  }

  clear(): void {
    clearTimeout(this.#timeout)
    clearImmediate(this.#immediate)
  }
}
