/**
 * Collects the outcomes of a broadcast, which is one request to each expected peer (sent by broadcasts.ts).
 * The broadcast ends when enough peers have replied, or when every peer has an outcome.
 *
 * If it ends early, the remaining peers still get the message, but their replies are not awaited. A joining
 * node adds peers as it meets them, so "all" and "majority" are decided only when the list is sealed.
 */

import type { Body } from './wire/messages.ts'

/**
 * The replies that a broadcast waits for: those of all expected peers; a majority of the members, counting
 * the sender; or a fixed number.
 */
export type StopRule = 'all' | 'majority' | number

/** Why a broadcast has no reply from a peer. */
export type MissingReason = 'dead' | 'timeout' | 'refused' | 'not-sent' | 'not-awaited'

export interface Acked {
  readonly peer: string
  readonly body: Body
  readonly ms: number
}

export interface Missing {
  readonly peer: string
  readonly reason: MissingReason
  readonly text: string
}

export class BroadcastCollector {
  readonly acked: Acked[] = []
  readonly missing: Missing[] = []
  readonly startedAt: number
  expected: number
  /** Set if members may be absent from the list of expected peers, to a sentence that says why. */
  problem: string | undefined
  readonly #until: StopRule
  #isOpen: boolean
  /** Peers without an outcome yet. Ensures that each peer is counted once. */
  readonly #pending: Set<string>

  constructor(startedAt: number, peers: Iterable<string>, until: StopRule, isOpen = false) {
    this.startedAt = startedAt
    this.#pending = new Set(peers)
    this.expected = this.#pending.size
    this.#until = until
    this.#isOpen = isOpen
  }

  /** True if enough peers have replied. Never true if the stop rule is a number above `expected`. */
  get isMet(): boolean {
    if (typeof this.#until === 'number') return this.acked.length >= this.#until
    if (this.#isOpen || this.problem !== undefined) return false
    return this.acked.length >= (this.#until === 'all' ? this.expected : Math.floor((this.expected + 1) / 2))
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get awaitsReplies(): boolean {
    return this.#pending.size > 0
  }

  get isOver(): boolean {
    return !this.#isOpen && !this.awaitsReplies
  }

  /** Expects one more peer, unless the broadcast has ended early. */
  add(peer: string): void {
    if (!this.#isOpen) return
    this.expected += 1
    this.#pending.add(peer)
  }

  /** Expects one more peer, which cannot get the message. */
  addMissing(missing: Missing): void {
    this.expected += 1
    this.missing.push(missing)
  }

  /** Fixes the list of expected peers. Returns true if this ends the broadcast. */
  seal(problem: string | undefined): boolean {
    if (!this.#isOpen) return false
    this.#isOpen = false
    this.problem = problem
    if (this.isMet) this.close('Enough others had acked')
    return this.isOver
  }

  /** Records a peer's reply. Returns true if this ends the broadcast. */
  ack(now: number, peer: string, body: Body): boolean {
    if (!this.#pending.delete(peer)) return false
    this.acked.push({ peer, body, ms: now - this.startedAt })
    if (this.isMet) this.close('Enough others had acked')
    return this.isOver
  }

  /** Records that a peer will not reply. Returns true if this ends the broadcast. */
  miss(missing: Missing): boolean {
    if (!this.#pending.delete(missing.peer)) return false
    this.missing.push(missing)
    return this.isOver
  }

  /** Ends the broadcast, and marks the remaining peers as not awaited. */
  close(text: string): void {
    for (const peer of this.#pending) this.missing.push({ peer, reason: 'not-awaited', text })
    this.#pending.clear()
    this.#isOpen = false
  }
}
