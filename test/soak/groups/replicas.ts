/**
 * Records which nodes were replicas, and which messages each had. The public API names only the replica that
 * confirmed a message, so this watches the group's driver. It changes neither behavior nor timing.
 */

import { GroupDriver } from '../../../src/features/topics/groups/driver.ts'
import { keyOf, type Replica } from './judge.ts'

const records = new WeakMap<GroupDriver, Replica>()
let watcher: { replicas: Replica[]; now(): number } | undefined

const { step } = GroupDriver.prototype
GroupDriver.prototype.step = function (event, now) {
  if (event.kind === 'entry') noteEntries(this, [event.entry])
  if (event.kind === 'merged') noteEntries(this, this.replica?.ledger.open.values() ?? [])
  step.call(this, event, now)
  noteRole(this)
}

/** From now on, adds the replicas of this process to `replicas`. A process plays one seed at a time. */
export function watchReplicas(replicas: Replica[], now: () => number): void {
  watcher = { replicas, now }
}

function noteEntries(driver: GroupDriver, entries): void {
  for (const { item } of entries) if (!item.reason) records.get(driver)?.messages.add(keyOf(item))
}

function noteRole(driver: GroupDriver): void {
  const record = records.get(driver)
  if (watcher === undefined || (record === undefined) === (driver.replica === undefined)) return
  if (record === undefined) {
    const by = driver.machine.view.mesh.name
    const replica = { by, from: watcher.now(), to: Number.POSITIVE_INFINITY, messages: new Set<string>() }
    records.set(driver, replica)
    watcher.replicas.push(replica)
  } else {
    record.to = watcher.now()
    records.delete(driver)
  }
}
