/**
 * What the endpoint remembers of one client id: its subscriptions, the messages that wait for it, and the
 * acknowledgements that are open in both directions. It sends in order, as fast as the device takes it.
 */

import { Fifo } from '../../base/fifo.ts'
import { type Limits, TICK_MS } from './limits.ts'
import type { Delivery, Message, Qos } from './message.ts'
import { acknowledgement, PUBREL, publishHead } from './packets.ts'

/** What a message takes in memory beside its topic and payload, and what each session adds. */
const MESSAGE_BYTES = 96
const ITEM_BYTES = 48
/** For the retained values of one subscription. They are read when their turn comes. */
const VALUES_BYTES = 256
const MAX_ID = 65_535

/** The connection of a session. */
export interface Outlet {
  readonly isFull: boolean
  write(bytes: Uint8Array): void
}

/** What the sessions of an endpoint share. */
export interface Shared {
  readonly limits: Limits
  readonly counts: { sent: number }
  queuedBytes: number
}

type Item = Delivery | { readonly values: Iterator<Message>; readonly qos: Qos }

export interface SubscriptionOptions {
  readonly qos: Qos
  /** Whether the messages of the session itself stay away. */
  readonly noLocal: boolean
  /** Whether new messages keep their retain flag. */
  readonly keepsRetain: boolean
}

export interface Subscription extends SubscriptionOptions {
  readonly name: string
  readonly session: Session
}

export class Session {
  readonly id: string
  readonly user: string | undefined
  /** Whether it ends with its connection. */
  readonly isClean: boolean
  readonly subscriptions = new Map<string, Subscription>()
  /** The QoS 2 messages of the device that it has not released, with their way into the mesh. */
  readonly unreleased = new Map<number, Promise<unknown>>()
  /** Its messages carry this from its first subscription with `noLocal` on. */
  mark: string | undefined
  outlet: Outlet | undefined
  /** When its last connection began, and when that ended. */
  connectedAt = 0
  leftAt = 0
  /** Of the messages that wait or are in flight. */
  bytes = 0
  /** For how long the device has taken nothing of what waits. */
  stalledMs = 0
  /** Called when the device has taken something. */
  onProgress: (() => void) | undefined
  readonly #shared: Shared
  readonly #queue = new Fifo<Item>()
  readonly #inFlight = new Map<number, Delivery>()
  #inFlightBytes = 0
  #lastId = 0

  constructor(shared: Shared, { id, user, isClean }: Pick<Session, 'id' | 'user' | 'isClean'>) {
    this.#shared = shared
    this.id = id
    this.user = user
    this.isClean = isClean
  }

  get waiting(): number {
    return this.#queue.size
  }

  get unacknowledged(): number {
    return this.#inFlight.size
  }

  /** MQTT 3.1.1, 4.4: what was in flight goes first, with its former ids. */
  attach(outlet: Outlet): void {
    this.outlet = outlet
    this.stalledMs = 0
    for (const [id, delivery] of this.#inFlight) {
      const { message, isReceived } = delivery
      outlet.write(isReceived ? acknowledgement(PUBREL, id) : publishHead(delivery, id, true))
      if (!isReceived) outlet.write(message.payload)
    }
    this.pump()
  }

  offer(delivery: Delivery): void {
    const { message, qos } = delivery
    if (this.#queue.size === 0 && this.#maySend(qos)) {
      if (qos > 0) this.#keep(message)
      this.#send(delivery)
    } else {
      this.#keep(message)
      this.#queue.push(delivery)
    }
  }

  offerValues(values: Iterator<Message>, qos: Qos): void {
    this.#count(VALUES_BYTES)
    this.#queue.push({ values, qos })
    this.pump()
  }

  /** Call this when the device has taken something. */
  pump(): void {
    const before = this.bytes
    for (let item = this.#queue.first; item && this.#maySend(item.qos); item = this.#queue.first) {
      this.stalledMs = 0
      if ('message' in item) {
        this.#queue.shift()
        this.#send(item)
        if (item.qos === 0) this.#release(item.message)
        continue
      }
      const { done, value } = item.values.next()
      if (done) this.dropOldest()
      else {
        const qos = Math.min(item.qos, value.qos) as Qos
        if (qos > 0) this.#keep(value)
        this.#send({ message: value, qos, retain: true })
      }
    }
    if (this.bytes < before) this.onProgress?.()
  }

  /** The packet that the device owes for this id. */
  awaited(id: number): 'puback' | 'pubrec' | 'pubcomp' | undefined {
    const delivery = this.#inFlight.get(id)
    return delivery && (delivery.qos === 1 ? 'puback' : delivery.isReceived ? 'pubcomp' : 'pubrec')
  }

  /** PUBREC has come. */
  received(id: number): void {
    const delivery = this.#inFlight.get(id)
    if (delivery?.qos === 2) delivery.isReceived = true
  }

  /** PUBACK or PUBCOMP has come. */
  acknowledged(id: number): void {
    const delivery = this.#inFlight.get(id)
    if (delivery === undefined) return
    this.#inFlight.delete(id)
    this.#inFlightBytes -= delivery.message.payload.length
    this.#release(delivery.message)
    this.stalledMs = 0
    this.pump()
    this.onProgress?.()
  }

  tick(): void {
    this.stalledMs = this.bytes > 0 ? this.stalledMs + TICK_MS : 0
  }

  /** The QoS of the message that `dropOldest` would drop. */
  get oldestQos(): Qos | undefined {
    return this.#queue.first?.qos
  }

  dropOldest(): void {
    const item = this.#queue.shift() as Item
    if ('message' in item) this.#release(item.message)
    else this.#count(-VALUES_BYTES)
  }

  /** Returns how many messages were never sent. */
  clear(): number {
    const { size } = this.#queue
    while (this.#queue.size > 0) this.dropOldest()
    for (const { message } of this.#inFlight.values()) this.#release(message)
    this.#inFlight.clear()
    this.#inFlightBytes = 0
    return size
  }

  #maySend(qos: Qos): boolean {
    if (this.outlet === undefined || this.outlet.isFull) return false
    if (qos === 0) return true
    const { inFlight, inFlightBytes } = this.#shared.limits
    return this.#inFlight.size < inFlight && this.#inFlightBytes < inFlightBytes
  }

  #send(delivery: Delivery): void {
    const { message, qos } = delivery
    const outlet = this.outlet as Outlet
    if (qos > 0) {
      do this.#lastId = (this.#lastId % MAX_ID) + 1
      while (this.#inFlight.has(this.#lastId))
      this.#inFlight.set(this.#lastId, delivery)
      this.#inFlightBytes += message.payload.length
    }
    outlet.write(publishHead(delivery, this.#lastId))
    outlet.write(message.payload)
    this.#shared.counts.sent += 1
  }

  #keep(message: Message): void {
    const bytes = sizeOf(message)
    if (message.holders === 0) {
      // The payload is a part of a larger buffer, which must not stay in memory with it.
      if (message.payload.buffer.byteLength > bytes + Buffer.poolSize)
        message.payload = Buffer.from(message.payload)
      this.#shared.queuedBytes += bytes
    }
    message.holders += 1
    this.bytes += bytes
    this.#count(ITEM_BYTES)
  }

  #release(message: Message): void {
    const bytes = sizeOf(message)
    message.holders -= 1
    if (message.holders === 0) this.#shared.queuedBytes -= bytes
    this.bytes -= bytes
    this.#count(-ITEM_BYTES)
  }

  #count(bytes: number): void {
    this.bytes += bytes
    this.#shared.queuedBytes += bytes
  }
}

function sizeOf({ topic, payload }: Message): number {
  return MESSAGE_BYTES + topic.length + payload.length
}
