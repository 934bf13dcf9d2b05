/**
 * Keeps a map within its limit: when it is full, the first entries are removed, a sixteenth at once. One by
 * one would be slow, because V8 finds the first entry of a map only after all those that were deleted before
 * it.
 */

/** `drop` is called for each value that is removed. When it gives false, the value stays. */
export function trim<K, V>(map: Map<K, V>, max: number, drop: (value: V) => unknown = () => true): void {
  if (map.size <= max) return
  for (const [key, value] of map) {
    if (map.size <= (max * 15) / 16) return
    if (drop(value) !== false) map.delete(key)
  }
}
