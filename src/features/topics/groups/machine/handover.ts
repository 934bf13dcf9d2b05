/**
 * The phase `handing-over` (G11). A replica sends its ledger to the first receiver that accepts it, because a
 * publisher may have reached no other replica. A leader then steps down. No I/O.
 */

import type { CopyTask, Emit, Outcome } from './events.ts'
import type { GroupLeader } from './leader.ts'

export interface HandoverPlan {
  /** The members to try, in order. Empty if there is nothing to send. */
  readonly receivers: readonly string[]
  /** A leader's open entries when the handover began. Its copy may lack later ones. */
  readonly ids?: ReadonlySet<string>
  /** True if the receiver may be missing an epoch of this replica, and so needs a complete copy. */
  readonly catchesUp: boolean
  /** The least complete copy that counts as a successful handover. */
  readonly least: 'part' | 'all'
  /** Undefined on a follower or relay. */
  readonly leader: GroupLeader | undefined
  /** True if the node leaves the group. False if an older participant has only replaced it as a replica. */
  readonly leaves: boolean
  /** True if another replica will have the open entries. */
  readonly hasSuccessor: boolean
}

export class HandoverPhase {
  readonly plan: HandoverPlan
  readonly #emit: Emit
  #tries = 0
  #state: CopyTask | 'taken' | 'refused'

  constructor(plan: HandoverPlan, emit: Emit) {
    this.plan = plan
    this.#emit = emit
    this.#state = plan.receivers.length === 0 ? 'taken' : this.#tryNext()
  }

  take(outcome: Outcome): void {
    if (outcome.kind !== 'copied' || outcome.task !== this.#state) return
    this.#state = outcome.copied === 'all' || outcome.copied === this.plan.least ? 'taken' : this.#tryNext()
  }

  /** Returns undefined while in progress. After 'refused', the node keeps its role and retries later. */
  advance(now: number): 'taken' | 'refused' | undefined {
    const { leader } = this.plan
    if (typeof this.#state === 'object') return undefined
    if (this.#state === 'refused' || leader === undefined) return this.#state
    leader.stepDown(now)
    return leader.state === 'ended' ? 'taken' : undefined
  }

  #tryNext(): CopyTask | 'refused' {
    const { receivers, catchesUp } = this.plan
    const to = receivers[this.#tries]
    if (to === undefined) return 'refused'
    this.#tries += 1
    const task = { kind: 'copy', to, purpose: 'farewell', catchesUp } as const
    this.#emit(task)
    return task
  }
}
