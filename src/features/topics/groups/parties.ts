/**
 * Who takes part in which group, as the cards of the live members say (G1).
 */

import { groupBy } from '../../../base/group-by.ts'
import type { Host } from '../../../node/host.ts'
import { FLAGS, GROUPS, Role } from './messages.ts'

/** So many of the oldest parties hold the messages, beside the keepers. */
export const HOLDERS = 3

/** A node in one group. */
export interface Party extends Record<keyof typeof FLAGS, boolean> {
  readonly member: string
  readonly incarnation: number | undefined
  readonly rank: number
}

/** A name has no space, so the two cannot be confused. */
export function keyOf({ name, filter }: Pick<Role, 'name' | 'filter'>): string {
  return `${name} ${filter}`
}

/** By the key of each group, the oldest first. A member that hangs counts as gone. */
export function partiesOf(host: Host): Map<string, Party[]> {
  const members = host.nameTaken ? [] : host.members()
  const all = members.flatMap(({ name: member, incarnation, announced, state, hung }) => {
    const listed: unknown = announced[GROUPS]
    if (!Array.isArray(listed) || hung || (state !== 'alive' && state !== 'suspect')) return []
    return listed.flatMap((body) => {
      const role = Role.decode(body)
      if (role === undefined) return []
      const has = (flag: number): boolean => (role.flags & flag) !== 0
      const flags = { keeps: has(FLAGS.keeps), holds: has(FLAGS.holds), works: has(FLAGS.works) }
      return [{ key: keyOf(role), member, incarnation, rank: role.rank, leaves: has(FLAGS.leaves), ...flags }]
    })
  })
  all.sort((one, other) => one.rank - other.rank || (one.member < other.member ? -1 : 1))
  return groupBy(all, ({ key }) => key)
}
