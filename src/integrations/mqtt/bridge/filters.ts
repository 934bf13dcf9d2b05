/**
 * Lets each topic belong to exactly one filter of a bridge, so that filters that overlap double no message.
 */

/** The filters that are no part of another one, sorted. */
export function widest(filters: readonly string[]): readonly string[] {
  const all = [...new Set(filters)].sort()
  return all.filter((one) => !all.some((other) => other !== one && covers(other, one)))
}

/** The first filter that matches. Only the copy that comes through this one crosses. */
export function ownerOf(filters: readonly string[], topic: string): string | undefined {
  return filters.find((filter) => covers(filter, topic))
}

/** Whether `wide` matches all that `narrow` matches. A topic is a filter that matches only itself. */
function covers(wide: string, narrow: string): boolean {
  const levels = narrow.split('/')
  const wanted = wide.split('/')
  for (const [index, level] of wanted.entries()) {
    if (level === '#') return true
    const given = levels[index]
    if (given === undefined || given === '#' || (level !== '+' && level !== given)) return false
  }
  return levels.length === wanted.length
}
