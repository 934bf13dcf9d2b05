/**
 * The epochs that a leader has heard of, but has no complete copy of. Decides when one counts as lost: a
 * replica whose event loop is blocked still has the backlog, and brings it back when it resumes (G6). No I/O.
 */

import { type GroupLedger, MAX_EPOCHS } from '../ledger.ts'
import { PARTITION_AFTER_MS } from '../participants.ts'
import type { GroupMembershipView } from './view.ts'

export class MissingEpochs {
  readonly #view: GroupMembershipView
  readonly #ledger: GroupLedger
  /** The deadline of each epoch that a blocked replica may bring back. */
  readonly #awaited = new Map<number, number>()

  constructor(view: GroupMembershipView, ledger: GroupLedger) {
    this.#view = view
    this.#ledger = ledger
  }

  get awaited(): number[] {
    return [...this.#awaited.keys()]
  }

  awaits(epoch: number): boolean {
    return this.#awaited.has(epoch)
  }

  /** `isQuerying` is true while a participant that may have the epoch has not replied to the leader. */
  check(now: number, epoch: number, isQuerying: boolean): 'held' | 'awaited' | 'lost' {
    const dueAt = this.#awaited.get(epoch) ?? now + PARTITION_AFTER_MS
    this.#awaited.delete(epoch)
    if (epoch === 0 || this.#ledger.epochs.has(epoch)) return 'held'
    const mayReturn = isQuerying || this.#view.hasBlockedReplica(epoch)
    if (!mayReturn || now >= dueAt || this.#awaited.size >= MAX_EPOCHS) return 'lost'
    this.#awaited.set(epoch, dueAt)
    return 'awaited'
  }
}
