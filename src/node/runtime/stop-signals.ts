/**
 * The rule by which the command and `closeOnSignals` count signals. One Ctrl-C reaches a process from the
 * terminal, and again from each launcher that passes it on, such as npm or concurrently.
 */

import { setImmediate, setTimeout } from '../../event-loop/real-timers.ts'

const DUPLICATE_MS = 250
/** The signal number of a SIGTERM that `requestStop` has emitted. No real signal has it. */
const NO_SIGNAL = 0

/** `stop` starts or continues a drain, and `force` ends it. */
export type SignalMeaning = 'stop' | 'duplicate' | 'force'

export class StopSignals {
  /** True from the first signal until no duplicate of it can arrive any more. */
  isRecent = false
  #first: NodeJS.Signals | undefined

  /** Takes the arguments of a signal listener. */
  classify(name: NodeJS.Signals, number?: number): SignalMeaning {
    if (number === NO_SIGNAL) return 'stop'
    if (this.#first !== undefined) return this.isRecent && name === this.#first ? 'duplicate' : 'force'
    this.#first = name
    this.isRecent = true
    // A busy process reads a duplicate late, so the window ends only after the event loop has polled again.
    const endWindow = (): void => {
      this.isRecent = false
    }
    setTimeout(() => setImmediate(endWindow), DUPLICATE_MS).unref()
    return 'stop'
  }

  /** Tells the SIGTERM listeners of this process to stop, unless a signal did. That counts as no signal. */
  requestStop(): void {
    if (this.#first === undefined) (process as NodeJS.EventEmitter).emit('SIGTERM', 'SIGTERM', NO_SIGNAL)
  }
}
