/**
 * The clock, timers and random source of the links of one simulated process. They use virtual time directly,
 * so a skewed clock does not change a backoff or a dial timeout.
 */

import type { TimerTask } from '../../base/deadlines.ts'
import type { Random } from '../../base/random.ts'
import type { LinkRuntime, LinkTimer } from '../../transport/os/link-runtime.ts'
import type { SimProcess } from './process.ts'
import type { Scheduler } from './scheduler.ts'

export function createLinkRuntime(scheduler: Scheduler, process: SimProcess, random: Random): LinkRuntime {
  return {
    now: () => scheduler.nowMs,
    random: () => random.next(),
    newTimer: () => createTimer(scheduler, process),
  }
}

export function createTimer(scheduler: Scheduler, process: SimProcess): LinkTimer {
  let current: TimerTask | undefined
  const clear = (): void => {
    if (current !== undefined) scheduler.cancel(current)
    current = undefined
  }
  const set = (delayMs: number, callback: () => void): void => {
    clear()
    const fire = (): void => {
      if (current === task) callback()
    }
    // The second turn lets a process that was frozen handle its socket events before the timeout.
    const task = scheduler.at(scheduler.nowMs + delayMs, () => process.runTurn(() => process.turn(fire)))
    current = task
  }
  return { set, clear }
}
