/**
 * Lets each topic belong to exactly one filter of a bridge, so that overlapping filters duplicate no message.
 */

import { covers } from '../filters.ts'

/** The filters that are no part of another one, sorted. */
export function widest(filters: readonly string[]): readonly string[] {
  // "+/#" and "#" cover each other, and one of them must stay.
  if (filters.includes('#')) return ['#']
  const all = [...new Set(filters)].sort()
  return all.filter((one) => !all.some((other) => other !== one && covers(other, one)))
}

/** The first filter that matches. Only the copy that comes through this one crosses. */
export function ownerOf(filters: readonly string[], topic: string): string | undefined {
  return filters.find((filter) => covers(filter, topic))
}
