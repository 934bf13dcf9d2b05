/**
 * Makes the oldest participant the leader: it queries the state of all members in rounds, until none refuses
 * (G3). There is no vote. No I/O.
 */

import { Backoff } from '../../../../base/backoff.ts'
import type { GroupLedger } from '../ledger.ts'
import { REFUSED, type StateReply } from '../messages.ts'
import type { Emit, Outcome, StateQueryTask } from './events.ts'
import type { GroupMembershipView } from './view.ts'

/** How often a newly started node checks whether it has discovered the mesh. */
const SETTLE_MS = 10

/** Dependencies shared by the state machine's components on a replica. */
export interface ReplicaRoleContext {
  readonly view: GroupMembershipView
  readonly ledger: GroupLedger
  readonly emit: Emit
}

/** One state query to one member. */
export class MemberStateQuery {
  /** Undefined if the member is not a participant. A failed query to a participant counts as a refusal. */
  answer: StateReply | undefined
  readonly #view: GroupMembershipView
  readonly #task: StateQueryTask
  #isAnswered = false

  constructor({ view, ledger, emit }: ReplicaRoleContext, to: string) {
    this.#view = view
    this.#task = {
      kind: 'survey',
      to,
      epochs: [...ledger.epochs],
      isParty: view.participant(to) !== undefined,
    }
    emit(this.#task)
  }

  /**
   * True once answered, or once the target is no longer a participant: a call to a hung one does not fail.
   */
  get isOver(): boolean {
    return this.#isAnswered || (this.#task.isParty && !this.#isParticipant)
  }

  get #isParticipant(): boolean {
    return this.#view.participant(this.#task.to) !== undefined
  }

  /** True for a peer that blocked between its handshake and its metadata. It may be the leader. */
  get #mayParticipate(): boolean {
    const peer = this.#view.mesh.peer(this.#task.to)
    return peer?.state === 'alive' && peer.busy === true && !peer.hung && !peer.version
  }

  take(outcome: Outcome): void {
    if (outcome.kind !== 'surveyed' || outcome.task !== this.#task) return
    this.#isAnswered = true
    if (outcome.answer !== 'failed') this.answer = outcome.answer
    else if (this.#isParticipant || this.#mayParticipate) this.answer = REFUSED
  }
}

export class LeaderElection {
  /** When the next round may start. */
  dueAt = 0
  readonly #context: ReplicaRoleContext
  readonly #backoff = new Backoff(10, 500)
  /** The current round's queries, by member. Undefined between rounds. */
  #round: Map<string, MemberStateQuery> | undefined

  constructor(context: ReplicaRoleContext) {
    this.#context = context
  }

  take(outcome: Outcome): void {
    for (const query of this.#round?.values() ?? []) query.take(outcome)
  }

  /** Returns the participants' replies once the election is won. */
  advance(now: number): Map<string, StateReply> | undefined {
    const { view } = this.#context
    if (now >= this.dueAt) this.#begin(now)
    const round = this.#round
    if (round === undefined || ![...round.values()].every(({ isOver }) => isOver)) return undefined
    const answers = new Map([...round].flatMap(([member, { answer }]) => (answer ? [[member, answer]] : [])))
    if (view.isSettled() && ![...answers.values()].some(({ isRefused }) => isRefused)) return answers
    this.#round = undefined
    this.dueAt = now + this.#backoff.next()
    return undefined
  }

  /** Starts a round. It queries all members, because a new participant's metadata may not have arrived. */
  #begin(now: number): void {
    const { view } = this.#context
    if (!view.isSettled()) {
      this.dueAt = now + SETTLE_MS
      return
    }
    const members = view.mesh.peers().filter(({ state, hung }) => state === 'alive' && !hung)
    const names = new Set([...members.map(({ name }) => name), ...view.others.map(({ member }) => member)])
    this.#round = new Map([...names].map((name) => [name, new MemberStateQuery(this.#context, name)]))
    this.dueAt = Number.POSITIVE_INFINITY
  }
}
