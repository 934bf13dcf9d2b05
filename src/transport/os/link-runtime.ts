/**
 * The clock, timers and random source of a link. They are injected so that the simulator can run the
 * production link in virtual time, from a seed.
 */

import { AfterIoTimer } from '../../event-loop/after-io-timer.ts'
import { performance } from '../../event-loop/real-timers.ts'
import { hasOwnName } from './endpoint.ts'

/** A timer that fires after pending I/O has been handled. See `AfterIoTimer`. */
export type LinkTimer = Pick<AfterIoTimer, 'set' | 'clear'>

export interface LinkRuntime {
  /** Monotonic time in milliseconds. */
  now(): number
  /** A float in [0, 1). */
  random(): number
  newTimer(): LinkTimer
  /** True if the endpoint has this machine's host name. A simulated machine has none. */
  hasOwnName?(endpoint: string): boolean
}

export const REAL_RUNTIME: LinkRuntime = {
  now: () => performance.now(),
  random: () => Math.random(),
  newTimer: () => new AfterIoTimer(),
  hasOwnName,
}
