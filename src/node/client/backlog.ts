/**
 * Lets a burst of calls wait in a client, as it does in a member (H6). They go to the node while there is
 * room for them, and the room is free again when they have arrived there.
 */

import { Fifo } from '../../base/fifo.ts'
import type { Peer } from '../../core/peers/peer.ts'
import type { Operations } from '../calls/operations.ts'
import type { Driver } from '../runtime/driver.ts'

/** The rest is for what the sizes here leave out, such as headers. */
const SHARE = 0.75
const LOOK_MS = 20

/** `begin` is removed when the call ends while it waits. */
export interface Waiting {
  readonly sizeBytes: number
  begin: (() => void) | undefined
}

export interface BacklogParts {
  readonly driver: Driver
  readonly operations: Operations
  peer(): Peer
}

export class Backlog {
  readonly #parts: BacklogParts
  readonly #waiting = new Fifo<Waiting>()
  #isLooking = false

  constructor(parts: BacklogParts) {
    this.#parts = parts
  }

  mayBegin(sizeBytes: number): boolean {
    return this.#waiting.size === 0 && this.#hasRoom(sizeBytes)
  }

  add(waiting: Waiting): void {
    this.#waiting.push(waiting)
    if (!this.#isLooking) void this.#look()
  }

  /** Begins the calls that have room now. */
  admit(): void {
    for (let { first } = this.#waiting; first !== undefined; { first } = this.#waiting) {
      const { begin, sizeBytes } = first
      if (begin !== undefined && !this.#hasRoom(sizeBytes)) return
      this.#waiting.shift()
      begin?.()
    }
  }

  #hasRoom(sizeBytes: number): boolean {
    const { queued } = this.#parts.peer().operations.quotas
    const { bytes, maxBytes } = queued.fullnessFor(sizeBytes)
    return bytes === 0 || bytes + sizeBytes <= SHARE * maxBytes
  }

  async #look(): Promise<void> {
    const { driver, operations, peer } = this.#parts
    this.#isLooking = true
    while (this.#waiting.size > 0) {
      await driver.pause(LOOK_MS)
      await operations.confirmArrival(peer().name)
      this.admit()
    }
    this.#isLooking = false
  }
}
