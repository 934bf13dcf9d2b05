/**
 * Recognizes the one known cause of a needless `repeated` (groups.md): "a node with a slower clock joins just
 * as the leader closes". Like replicas.ts, this watches the group's driver, and changes nothing.
 */

import { GroupDriver } from '../../../src/features/topics/groups/driver.ts'

/** For each participant: the leader whose rank it has undercut when it joined, if any. */
const undercut = new WeakMap<GroupDriver, GroupDriver | undefined>()
let watcher: { times: number[]; now(): number; leader?: GroupDriver } | undefined

const { step } = GroupDriver.prototype
GroupDriver.prototype.step = function (event, now) {
  step.call(this, event, now)
  if (watcher === undefined) return
  const { leader } = watcher
  const isLower = leader?.machine.role === 'leader' && this.listing.rank < leader.listing.rank
  if (!undercut.has(this)) undercut.set(this, isLower ? leader : undefined)
  if (this.machine.role !== 'leader' || this === leader) return
  if (leader !== undefined && undercut.get(this) === leader && leader.machine.view.leaves)
    watcher.times.push(watcher.now())
  watcher.leader = this
}

/** From now on, adds to `times` when such a node succeeds the closing leader. */
export function watchElections(times: number[], now: () => number): void {
  watcher = { times, now }
}
