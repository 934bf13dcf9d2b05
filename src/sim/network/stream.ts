/**
 * One direction of a simulated connection. Messages arrive after a delay and in order, unless the network
 * loses, duplicates or reorders them. While the direction is cut, messages are queued, as with TCP
 * retransmission. They arrive late if the cut is healed while the connection still exists.
 *
 * Bytes count as in flight from the send until the receiver's event loop reads them, so a frozen reader fills
 * the stream.
 */

import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'
import type { SimProcess } from '../time/process.ts'
import type { Scheduler } from '../time/scheduler.ts'
import type { LinkFaults, NetworkConditions } from './conditions.ts'
import { copyOf } from './copies.ts'
import type { InjectedFaultCounter } from './injections.ts'

/** The dependencies that all streams of a network share. */
export interface StreamDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly conditions: NetworkConditions
  /** Counts messages that were lost, duplicated or reordered. */
  readonly injections: InjectedFaultCounter
  readonly queueBytes: number
}

/** The sending and receiving process of a stream, and its callbacks. */
export interface StreamEnds {
  readonly from: SimProcess
  readonly to: SimProcess
  /** Called when the receiver's event loop reads a message. */
  deliver(frames: Buffer[]): void
  /** Called when a message is dropped. */
  lost(message: Packet, why: string): void
  /** Called in the receiver's I/O thread when the sender has closed, after all earlier messages. */
  ended(): void
  /** Called when the receiver has read bytes, which frees buffer capacity. */
  drained(): void
}

/** A message of one or two frames in flight. */
export interface Packet {
  readonly frames: Buffer[]
  readonly sizeBytes: number
  /** The sender's original frames, which must not change while the message is in flight. */
  readonly originals: readonly Uint8Array[]
}

/** The delay of a reordered message is up to this many times the longest normal delay. */
const REORDER_FACTOR = 4

/** An item in flight: a message, or a signal, which is a task for the receiver's I/O thread. */
type Item = Packet | (() => void)

/** One direction of a connection. */
export class SimStream {
  readonly #world: StreamDeps
  readonly #ends: StreamEnds
  /** Items held back because the direction was cut. Bounded by the limit on bytes in flight. */
  readonly #waiting: Item[] = []
  #releasing = false
  #lastArrivalMs = 0
  /** The time at which a bandwidth-limited link finishes transmitting all messages sent so far. */
  #freeAtMs = 0
  #inFlightBytes = 0
  #broken = false
  #isReset = false
  #isHalfOpen = false

  constructor(world: StreamDeps, ends: StreamEnds) {
    this.#world = world
    this.#ends = ends
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes
  }

  /** True if a message of this size must wait. Any size may be sent when nothing else is in flight. */
  isFull(sizeBytes: number): boolean {
    return this.#inFlightBytes > 0 && this.#inFlightBytes + sizeBytes > this.#world.queueBytes
  }

  /** Sends a message. The stream owns its frames from now on. */
  send(packet: Packet): void {
    const { random, injections } = this.#world
    const { loss, duplicate } = this.#faults()
    if (loss > 0 && random.next() < loss) {
      injections.add('lost')
      this.#ends.lost(packet, 'lost')
      return
    }
    this.#transmit(packet)
    if (duplicate > 0 && random.next() < duplicate) {
      injections.add('duplicated')
      this.#transmit({ ...packet, frames: packet.frames.map(copyOf) })
    }
  }

  /** Sends a handshake step or the close. It arrives after all earlier messages, and never twice. */
  signal(onArrival: () => void): void {
    this.#scheduleArrival(onArrival, this.#inOrderArrivalMs())
  }

  /** Closes the sender's side. The receiver is notified after all earlier messages. */
  end(): void {
    this.signal(() => this.#ends.ended())
  }

  /** Simulates the TCP reset of a sender that closes with unread input: messages in flight are lost. */
  reset(): void {
    this.#isReset = true
    this.end()
  }

  /** Closes the receiver's side. Messages that arrive later are lost. */
  break(): void {
    this.#broken = true
    this.#startRelease()
  }

  /**
   * Makes the stream half-open, as when a proxy or NAT drops its state: nothing arrives, not even the close.
   */
  forget(): void {
    this.#isHalfOpen = true
  }

  /** Call this when the direction was cut or healed. */
  pathChanged(): void {
    this.#startRelease()
  }

  #transmit(packet: Packet): void {
    const { random, scheduler, injections } = this.#world
    const { reorder, delayMs, bytesPerSecond = Number.POSITIVE_INFINITY } = this.#faults()
    this.#inFlightBytes += packet.sizeBytes
    this.#freeAtMs = Math.max(this.#freeAtMs, scheduler.nowMs) + (1000 * packet.sizeBytes) / bytesPerSecond
    if (reorder > 0 && random.next() < reorder) {
      injections.add('reordered')
      this.#scheduleArrival(packet, scheduler.nowMs + random.below(delayMs[1] * REORDER_FACTOR + 1))
    } else {
      this.#scheduleArrival(packet, this.#inOrderArrivalMs())
    }
  }

  /** At `arrivalMs`, delivers the item, or queues it if the direction is cut or other items are queued. */
  #scheduleArrival(item: Item, arrivalMs: number): void {
    this.#world.scheduler.at(arrivalMs, () => {
      if (this.#waiting.length === 0 && this.#canProcess()) this.#arrive(item)
      else this.#waiting.push(item)
    })
  }

  /** Delivers the queued items, one per event. Items that arrive meanwhile are appended to the queue. */
  #startRelease(): void {
    if (this.#releasing || this.#waiting.length === 0) return
    this.#releasing = true
    this.#world.scheduler.soon(() => this.#release())
  }

  #release(): void {
    this.#releasing = false
    if (!this.#canProcess()) return
    const item = this.#waiting.shift()
    if (item !== undefined) this.#arrive(item)
    this.#startRelease()
  }

  #arrive(item: Item): void {
    if (typeof item === 'function') {
      if (!this.#isHalfOpen && !this.#broken) this.#ends.to.runIo(item)
    } else if (this.#isHalfOpen) {
      this.#ends.lost(item, 'half-open')
    } else if (this.#ends.to.alive) {
      this.#ends.to.runTurn(() => this.#read(item))
    } else {
      this.#ends.lost(item, 'nobody there')
    }
  }

  /** Called when the receiver's event loop reads a message. */
  #read(packet: Packet): void {
    this.#inFlightBytes -= packet.sizeBytes
    if (this.#broken) this.#ends.lost(packet, 'too late')
    else if (this.#isReset) this.#ends.lost(packet, 'reset')
    else this.#ends.deliver(unpack(packet))
    this.#ends.drained()
  }

  #inOrderArrivalMs(): number {
    const { scheduler, random } = this.#world
    const [shortest, longest] = this.#faults().delayMs
    const delayMs = shortest + random.below(longest - shortest + 1)
    const sentAtMs = Math.max(scheduler.nowMs, Math.ceil(this.#freeAtMs))
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, sentAtMs + delayMs)
    return this.#lastArrivalMs
  }

  #faults(): LinkFaults {
    return this.#world.conditions.faults(this.#ends.from.host, this.#ends.to.host)
  }

  /** True if the direction is open, or if the receiver has closed so that items can be dropped. */
  #canProcess(): boolean {
    return this.#broken || this.#world.conditions.isOpen(this.#ends.from.host, this.#ends.to.host)
  }
}

function unpack({ frames, originals }: Packet): Buffer[] {
  for (const [index, frame] of frames.entries()) {
    const original = originals[index] as Uint8Array
    assert(Buffer.compare(frame, original) === 0, 'a frame was changed by its sender while it travelled')
  }
  return frames
}
