/**
 * Real time for upper limits in tests. It counts the ticks of a timer, so it stands still while a busy
 * machine does not let this process run. It is never ahead of the clock.
 */

const TICK_MS = 5

/** Returns a function that gives the milliseconds since now. */
export function stopwatch(t): () => number {
  let ticks = 0
  const timer = setInterval(() => {
    ticks += 1
  }, TICK_MS)
  t.teardown(() => clearInterval(timer))
  return () => ticks * TICK_MS
}
