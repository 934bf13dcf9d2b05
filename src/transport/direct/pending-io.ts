/**
 * Tracks the work of direct sockets that needs turns of the event loop: handshakes, and the rest of a write
 * that the OS did not take at once.
 */

import type { Socket } from 'node:net'
import { setImmediate } from '../../event-loop/real-timers.ts'
import type { PendingIo } from '../transport.ts'
import { flushedBytes } from './adopt.ts'

/** A step of CURVE takes up to a millisecond, so this matches the slice of one established link. */
export const TURN_STEPS = 8
/** The steps in this turn. All transports share the budget, because they share the event loop. */
let steps = 0

export function hasStepLeft(): boolean {
  return steps < TURN_STEPS
}

export function spendStep(): void {
  steps += 1
  if (steps > 1) return
  setImmediate(() => {
    steps = 0
  })
}

export class DirectIo implements PendingIo {
  readonly #handshaking = new Set<Socket>()
  /** The sockets with unwritten bytes, and how many bytes each had flushed at the last look. */
  readonly #writing = new Map<Socket, number>()
  #progress = 0

  get isPending(): boolean {
    return this.#handshaking.size + this.#writing.size > 0
  }

  progress(): number {
    for (const [socket, before] of this.#writing) {
      const flushed = flushedBytes(socket)
      if (flushed !== before) this.#progress += 1
      if (socket.writableLength === 0) this.#writing.delete(socket)
      else this.#writing.set(socket, flushed)
    }
    return this.#progress
  }

  stepped(socket: Socket): void {
    this.#progress += 1
    this.#handshaking.add(socket)
  }

  wrote(socket: Socket): void {
    if (socket.writableLength > 0 && !this.#writing.has(socket)) this.#writing.set(socket, -1)
  }

  forget(socket: Socket): void {
    this.#handshaking.delete(socket)
    this.#writing.delete(socket)
  }
}
