/**
 * Bounds the size of a map by evicting its oldest entries, a sixteenth at a time. Evicting one by one would
 * be slow, because V8 must skip all previously deleted entries to find a map's first entry.
 */

/** `drop` is called for each value about to be evicted. If it returns false, the entry stays. */
export function trim<K, V>(
  map: Map<K, V>,
  max: number,
  drop: (value: V, key: K) => unknown = () => true,
): void {
  if (map.size <= max) return
  for (const [key, value] of map) {
    if (map.size <= (max * 15) / 16) return
    if (drop(value, key) !== false) map.delete(key)
  }
}
