/**
 * Decides when a node sends LAN queries and announcements (D3). A node that knows no other member queries,
 * and the others answer. In a stable mesh, one node announces itself about once a minute on behalf of all.
 * Its packet carries the membership hash (M2), so two meshes with the same network name detect each other and
 * merge.
 *
 * This state machine does no I/O and adds no members: it only finds addresses to dial.
 */

import { Backoff } from '../base/backoff.ts'
import type { Random } from '../base/random.ts'
import { type Announcement, isWanted, type LanPacket, labelOf } from './packet.ts'

/** A live view of this node and its mesh. */
export interface LanSearchView {
  readonly self: Announcement
  /** True if this node knows no other live member. */
  readonly isAlone: boolean
  /** The incarnation of the live member with this name, if there is one. */
  liveIncarnation(name: string): number | undefined
}

export interface LanOut {
  ask(): void
  /** `isForTool` is true if the announcement answers a DNS-SD browser, and not only nodes. */
  announce(isForTool: boolean): void
}

/** The delay between queries doubles from `from` up to `to`. */
const QUERY_BACKOFF_MS = { from: 1000, to: 60_000 }
/** Random answer delay: many nodes may get the same query, or start together (RFC 6762, section 6). */
const JITTER_MS = { from: 20, to: 120 }
/** Minimum time between announcements, however many queries arrive (RFC 6762, section 6). */
const MIN_ANSWER_GAP_MS = 1000
/** In a stable mesh, the node whose timer fires first announces itself, and the others reset theirs. */
const ANNOUNCE_INTERVAL_MS = { from: 45_000, to: 75_000 }

export class LanSearch {
  readonly #view: LanSearchView
  readonly #random: Random
  readonly #out: LanOut
  /** When to send the next query, if this node is alone. */
  #queryAt: number
  readonly #queryBackoff = new Backoff(QUERY_BACKOFF_MS.from, QUERY_BACKOFF_MS.to)
  #queryCount = 0
  #announceAt: number
  #announcedAt = Number.NEGATIVE_INFINITY
  /** True if the next announcement answers a DNS-SD browser, which needs an answer from every node. */
  #isForTool = false

  constructor(now: number, view: LanSearchView, random: Random, out: LanOut) {
    this.#view = view
    this.#random = random
    this.#out = out
    this.#queryAt = now
    this.#announceAt = now + this.#randomDelay(ANNOUNCE_INTERVAL_MS)
  }

  /** When to call `wake`. The node may become alone unnoticed, so also call `wake` every few seconds. */
  get deadline(): number {
    return Math.min(this.#view.isAlone ? this.#queryAt : Number.POSITIVE_INFINITY, this.#announceAt)
  }

  /** True once the second query has been sent, so the first has had time to be answered. */
  get hasFirstQueryElapsed(): boolean {
    return this.#queryCount > 1
  }

  wake(now: number): void {
    if (!this.#view.isAlone) this.#restartQueries(now)
    else if (now >= this.#queryAt) {
      this.#queryCount += 1
      this.#queryAt = now + this.#queryBackoff.next()
      this.#out.ask()
    }
    if (now < this.#announceAt) return
    const isForTool = this.#isForTool
    this.#announcedAt = now
    this.#resetAnnouncement(now)
    this.#out.announce(isForTool)
  }

  /** Called when another network becomes reachable. Restarts the queries. */
  networkChanged(now: number): void {
    this.#restartQueries(now)
  }

  /** Handles a packet. Returns the sender's announcement if this node should dial the sender. */
  received(now: number, packet: LanPacket): Announcement | undefined {
    const { self } = this.#view
    if (packet.kind === 'announcement') return this.#onAnnouncement(now, packet.announcement)
    const isForTool = packet.kind === 'browse'
    const isAsked = isForTool
      ? isWanted(self, packet.names, packet.known)
      : packet.networkLabel === labelOf(self.network)
    if (!isAsked) return undefined
    const answerAt = Math.max(now + this.#randomDelay(JITTER_MS), this.#announcedAt + MIN_ANSWER_GAP_MS)
    this.#announceAt = Math.min(this.#announceAt, answerAt)
    this.#isForTool ||= isForTool
    return undefined
  }

  #onAnnouncement(now: number, other: Announcement): Announcement | undefined {
    const { self } = this.#view
    if (other.network !== self.network || other.incarnation === self.incarnation) return undefined
    const isOfSameMesh =
      other.hash === self.hash || this.#view.liveIncarnation(other.name) === other.incarnation
    // Another member has answered for this mesh, so suppress this node's announcement.
    if (isOfSameMesh && !this.#isForTool) this.#resetAnnouncement(now)
    return isOfSameMesh ? undefined : other
  }

  #resetAnnouncement(now: number): void {
    this.#isForTool = false
    this.#announceAt = now + this.#randomDelay(ANNOUNCE_INTERVAL_MS)
  }

  #restartQueries(now: number): void {
    this.#queryAt = now
    this.#queryBackoff.reset()
  }

  #randomDelay({ from, to }: { readonly from: number; readonly to: number }): number {
    return from + this.#random.below(to - from + 1)
  }
}
