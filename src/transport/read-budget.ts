/**
 * How much a socket may deliver before it yields to the event loop. A fixed time for each turn would starve
 * the sockets of a program that computes in long turns, so a reader also gets a share of its last wait.
 */

import { performance } from './os/real-timers.ts'

/** A reader yields after this many messages, which take a few milliseconds if they are small. */
const TURN_MESSAGES = 256
/** The range of the time for message handling in one turn. Timers are late by little more than that. */
const TURN = { minMs: 8, maxMs: 100 }
const SHARE_OF_WAIT = 1 / 4

/** A wait counts for only one reader. Otherwise busy readers would raise each other's budgets. */
let creditedUntil = 0

export class ReadBudget {
  #messages = TURN_MESSAGES
  #ms = TURN.minMs

  get isSpent(): boolean {
    return this.#messages <= 0 || this.#ms <= 0
  }

  /** Counts one message, and the time that its handling took. */
  spend(ms: number): void {
    this.#messages -= 1
    this.#ms -= ms
  }

  /** Called in the turn after the reader has yielded. */
  renew(yieldedAt: number, now = performance.now()): void {
    const waitedMs = now - Math.max(yieldedAt, creditedUntil)
    creditedUntil = now
    this.#messages = TURN_MESSAGES
    this.#ms = Math.min(TURN.maxMs, Math.max(TURN.minMs, SHARE_OF_WAIT * waitedMs))
  }
}
