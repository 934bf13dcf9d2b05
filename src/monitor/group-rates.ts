/**
 * Computes the messages per second that each group handles. A leader reports only a cumulative count, so the
 * rate comes from the difference between two views.
 */

import type { Group } from './mesh.ts'

const keyOf = ({ leader, name, filter }: Group): string => JSON.stringify([leader, name, filter])

export class GroupThroughput {
  #handled = new Map<string, number>()
  #at = 0

  /** Adds `rate` to each group, except in its first view and after its leader's counter was reset. */
  update(groups: readonly Group[], now: number): Group[] {
    const before = this.#handled
    const spanMs = Math.max(1, now - this.#at)
    this.#handled = new Map(groups.map((group) => [keyOf(group), group.handled]))
    this.#at = now
    return groups.map((group) => {
      const count = group.handled - (before.get(keyOf(group)) ?? Number.POSITIVE_INFINITY)
      return count < 0 ? group : { ...group, rate: (count * 1000) / spanMs }
    })
  }

  clear(): void {
    this.#handled.clear()
  }
}
