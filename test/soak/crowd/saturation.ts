/** Measures for how long this machine has no CPU time to spare. */

import { cpus } from 'node:os'

const SAMPLE_MS = 500
const SATURATED_IDLE_SHARE = 0.05

/** Returns a function that ends the measurement, and gives the longest saturated stretch in milliseconds. */
export function watchSaturation(): () => number {
  const read = () => ({
    at: performance.now(),
    idleMs: cpus().reduce((sum, { times }, _, all) => sum + times.idle / all.length, 0),
  })
  let [last, stretchMs, longestMs] = [read(), 0, 0]
  const timer = setInterval(() => {
    const [before, now] = [last, read()]
    const ms = now.at - before.at
    stretchMs = now.idleMs - before.idleMs < SATURATED_IDLE_SHARE * ms ? stretchMs + ms : 0
    longestMs = Math.max(longestMs, stretchMs)
    last = now
  }, SAMPLE_MS).unref()
  return () => {
    clearInterval(timer)
    return longestMs
  }
}
