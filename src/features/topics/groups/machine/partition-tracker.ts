/**
 * Tracks partitions and stalls, to determine which messages may have run elsewhere (G19) and whether other
 * nodes may have completed entries without this one knowing (G18). No I/O.
 */

import type { Host } from '../../../../node/host.ts'
import type { Entry } from '../ledger.ts'
import { hasCrashed, PARTITION_AFTER_MS, type Participant } from '../participants.ts'

/** When a partition heals, all links are expected back within this time of the first. */
const REJOIN_MS = 3000
/** A flapping member delays dispatch at most once in this time. */
const FLAP_WINDOW_MS = 15_000
/** During a partition, `doubtsUntil` is set this far ahead, enough to last until the next `look` event. */
const RENEW_MS = 500
/** After a stall of this many ticks, the others may have seen this node as dead (if frozen), or as hung. */
const AWAY_TICKS = { frozen: 2, hung: 18 }

export class PartitionTracker {
  /** The participants that have given their ledger to this node, and have not been a replica again since. */
  readonly handedOver = new Set<string>()
  /** Messages published up to this time may have run elsewhere. */
  doubtsUntil = Number.NEGATIVE_INFINITY
  readonly #mesh: Pick<Host, 'name' | 'peer' | 'tickMs'>
  /** Participants that are unreachable or hung, and since when. Bounded by the number of members. */
  readonly #lost = new Map<string, { readonly party: Participant; readonly since: number }>()
  /** When a member last returned. `#resumedAt` also counts the end of this process's own stall. */
  #returnedAt = Number.NEGATIVE_INFINITY
  #resumedAt = Number.NEGATIVE_INFINITY
  /** When a stall ended in which a follower may have taken over. */
  #thawedAt = Number.NEGATIVE_INFINITY

  constructor(mesh: Pick<Host, 'name' | 'peer' | 'tickMs'>) {
    this.#mesh = mesh
  }

  /** Records lost and returned participants. `mayHaveLed` is false if `before[0]` never won its election. */
  check(
    now: number,
    before: readonly Participant[],
    participants: readonly Participant[],
    mayHaveLed: boolean,
  ): void {
    if (before === participants && this.#lost.size === 0) return
    const present = new Map(participants.map(({ member, incarnation }) => [member, incarnation]))
    for (const participant of before) {
      if (present.get(participant.member) === participant.incarnation) continue
      // While this process was blocked, a replica may have been cut off and led its side of the partition.
      const mayHaveDealt =
        (mayHaveLed && participant === before[0]) || (participant.holds && this.isRejoining(now))
      if (mayHaveDealt && hasCrashed(this.#mesh, participant.member, participant.incarnation)) this.doubt(now)
      if (this.#mayHaveStoodIn(now, participant, before)) this.doubt(now)
      if (!this.#isCutOff(participant)) continue
      this.#lost.set(participant.member, { party: participant, since: now })
      this.#returnedAt = Number.NEGATIVE_INFINITY
    }
    for (const member of this.handedOver)
      if (!participants.some((each) => each.member === member && each.holds)) this.handedOver.delete(member)
    for (const [member, { party: participant, since }] of this.#lost) {
      if (now - since < PARTITION_AFTER_MS) this.doubt(now + RENEW_MS)
      if (this.#isCutOff(participant)) continue
      this.#lost.delete(member)
      if (present.get(member) !== participant.incarnation) continue
      this.#returnedAt = this.#resumedAt = now
      // The other side leads until its own links are back, and messages queued for this side look new.
      this.doubt(now + REJOIN_MS)
    }
  }

  note(now: number, what: 'peer-returned' | 'stalled', stalledMs = 0): void {
    this.#resumedAt = now
    if (stalledMs >= AWAY_TICKS.frozen * this.#mesh.tickMs) this.#thawedAt = now
    // A worker may have joined, finished the backlog and left, all without this node ever seeing it.
    if (stalledMs >= AWAY_TICKS.hung * this.#mesh.tickMs) this.doubt(now)
    if (what === 'peer-returned' && now - this.#returnedAt >= FLAP_WINDOW_MS) this.#returnedAt = now
  }

  doubt(until: number): void {
    this.doubtsUntil = Math.max(this.doubtsUntil, until)
  }

  mayHaveRun({ heldAt, item }: Entry): boolean {
    return heldAt - item.ageMs <= this.doubtsUntil
  }

  /** True just after a member's return or this process's stall, when another replica may know more. */
  isRejoining(now: number): boolean {
    return now - this.#resumedAt < REJOIN_MS
  }

  /** True if a member has just returned, so that participants that are still unreachable may follow soon. */
  awaitsParticipants(now: number): boolean {
    return this.#lost.size > 0 && now - this.#returnedAt < REJOIN_MS
  }

  /** A follower with a copy hands over to its leader before it leaves, unless it has led itself. */
  #mayHaveStoodIn(now: number, { member, epoch }: Participant, [oldest]: readonly Participant[]): boolean {
    const wasFollower = Boolean(epoch) && oldest?.member === this.#mesh.name && member !== oldest.member
    return wasFollower && now - this.#thawedAt < REJOIN_MS && !this.handedOver.has(member)
  }

  #isCutOff({ member, incarnation }: Participant): boolean {
    const peer = this.#mesh.peer(member)
    return (peer?.state === 'dead' || peer?.hung === true) && !hasCrashed(this.#mesh, member, incarnation)
  }
}
