/**
 * When a side is warm. V8 compiles last what runs once for each frame, so no count of calls suits all sides.
 */

/** A side is warm when so many laps in a row were not clearly faster than its best lap before them. */
const CALM_LAPS = 2
const CLEARLY = 1.05
const MAX_LAPS = 12

/** `rates` are those of its laps so far. */
export function isWarm(rates) {
  if (rates.length <= CALM_LAPS) return false
  const bestBefore = Math.max(...rates.slice(0, -CALM_LAPS))
  return rates.length >= MAX_LAPS || Math.max(...rates.slice(-CALM_LAPS)) <= CLEARLY * bestBefore
}
