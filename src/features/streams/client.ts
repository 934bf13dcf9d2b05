/**
 * The streams of a client, which go through its node (relay.ts). A stream that has started stays at that
 * node, also when the client moves on because the node closes.
 */

import { isBytes } from '../../base/realm.ts'
import type { ZmqnetError } from '../../errors.ts'
import type { BodyValue } from '../../node/api/messages.ts'
import {
  type ClientHost,
  decodeBody,
  FRAMES_VERB,
  inUsersTerms,
  type Pinned,
  resultOf,
  STREAM_VERB,
} from '../../node/host.ts'
import { Queue } from '../channel/queue.ts'
import { readFrame, textFrame } from './frames.ts'
import { ClientFrames, ClientStream } from './messages.ts'
import type { Order } from './order.ts'
import type { Carrier, ReaderEnd } from './reading.ts'
import type { Wire } from './wire.ts'

/** The pause before a stream that no node has taken is opened again. */
const AGAIN_MS = 100
const EXCHANGE = { deadline: 30_000 }

type Opened = Parameters<Carrier['open']>[1]
type Call = (verb: string, body: BodyValue, options: object) => Promise<BodyValue>

export class ClientStreams implements Carrier {
  readonly clock: ClientHost
  readonly #plainCall: Call
  readonly #links = new WeakMap<Pinned, NodeLink>()
  #lastId = 0
  #openCount = 0

  constructor(client: ClientHost, plainCall: Call) {
    client.finishFirst(() => this.#openCount > 0)
    this.clock = client
    this.#plainCall = plainCall
  }

  nextId(): number {
    this.#lastId += 1
    return this.#lastId
  }

  open(order: Order, stream: Opened): Promise<BodyValue> {
    this.#openCount += 1
    return this.#open(order, stream).finally(() => {
      this.#openCount -= 1
    })
  }

  /** It tries until the signal aborts, which the limit for the start of the stream sees to. */
  async #open(order: Order, stream: Opened): Promise<BodyValue> {
    const client = this.clock
    const dueAt = client.now + order.deadlineMs
    for (;;) {
      const node = client.pin()
      const link = this.#links.get(node) ?? new NodeLink(client, node)
      this.#links.set(node, link)
      let answered: Parameters<typeof resultOf>[0]
      try {
        answered = await link.open(order, stream, Math.max(1, dueAt - client.now))
      } catch (cause) {
        const error = cause as ZmqnetError
        inUsersTerms(error, STREAM_VERB, order.action)
        if (isOfRelease02(error) && order.input === undefined) return this.#callOnce(order, stream)
        if (isOfRelease02(error))
          error.message = `Cannot ${order.action}: uploads need a node of 0.3 or later`
        const isUntaken = ['NOT_SENT', 'REJECTED'].includes(error.code) && error.safeToRetry
        if (!isUntaken || client.now + AGAIN_MS >= dueAt) throw error
        await client.pause(AGAIN_MS)
        continue
      }
      return resultOf(answered)
    }
  }

  #callOnce({ verb, body, route, startMs }: Order, { signal }: Opened): Promise<BodyValue> {
    const decoded = decodeBody(body.body)
    return this.#plainCall(verb, decoded.ok ? decoded.value : undefined, {
      ...route,
      deadline: startMs,
      signal,
    })
  }
}

/** Later nodes have the verb, and allow it to every client. */
function isOfRelease02({ code }: ZmqnetError): boolean {
  return code === 'UNKNOWN_VERB' || code === 'NOT_ALLOWED'
}

/** The frames between a client and one node. One request in each direction is open at a time. */
class NodeLink implements Wire {
  readonly #client: ClientHost
  readonly #node: Pinned
  readonly #ends = new Map<number, ReaderEnd>()
  /** The windows of the streams bound it. */
  #outgoing = new Queue(Number.POSITIVE_INFINITY)
  #isGiving = false
  #isAsking = false

  constructor(client: ClientHost, node: Pinned) {
    this.#client = client
    this.#node = node
  }

  get maxBodyBytes(): number {
    return this.#node.maxBodyBytes()
  }

  async open(order: Order, { id, end, signal }: Opened, deadline: number): Promise<BodyValue> {
    const { verb, body, wantsItems, input, startMs, route } = order
    const { incarnation } = this.#client
    const stream = { incarnation, id, wantsItems, hasInput: input !== undefined, startMs, route }
    const { to, wait, key, where, ...passed } = route
    this.#ends.set(id, end)
    const answered = this.#node.call(STREAM_VERB, ClientStream.encode({ verb, stream, ...body.body }), {
      ...passed,
      deadline,
      signal,
    })
    if (!this.#isAsking) void this.#ask()
    try {
      return await answered
    } finally {
      this.#ends.delete(id)
    }
  }

  room(): undefined {
    return undefined
  }

  write(frame: Uint8Array): void {
    this.#outgoing.add(frame)
    if (this.#isGiving) return
    this.#isGiving = true
    this.#client.inNextTurn(() => void this.#give())
  }

  async #give(): Promise<void> {
    try {
      while (this.#outgoing.count > 0) await this.#exchange(this.#outgoing.take())
    } catch (error) {
      this.#outgoing = new Queue(Number.POSITIVE_INFINITY)
      this.#break(error)
    }
    this.#isGiving = false
  }

  /** A request is never cancelled, because its answer may already have the frames of a new stream. */
  async #ask(): Promise<void> {
    this.#isAsking = true
    try {
      while (this.#ends.size > 0) {
        const frames: unknown = await this.#exchange([])
        for (const frame of Array.isArray(frames) ? frames : []) if (isBytes(frame)) this.#receive(frame)
      }
    } catch (error) {
      this.#break(error)
    }
    this.#isAsking = false
  }

  #exchange(frames: readonly Uint8Array[]): Promise<BodyValue> {
    const order = ClientFrames.encode({ incarnation: this.#client.incarnation, frames })
    return this.#node.call(FRAMES_VERB, order, EXCHANGE)
  }

  #receive(bytes: Uint8Array): void {
    const frame = readFrame(bytes)
    if (frame === undefined) return
    const end = this.#ends.get(frame.id)
    if (end === undefined) this.write(textFrame({ to: 'provider', id: frame.id }, 'stop'))
    else end.receive(frame, this)
  }

  /** When the node is gone, the calls of the streams fail too. Their errors say more, so they go first. */
  #break(error: unknown): void {
    const ends = [...this.#ends]
    const why = `its items do not pass the node of this client: ${(error as ZmqnetError).code}`
    this.#client.after(AGAIN_MS / 2, () => {
      for (const [id, end] of ends) if (this.#ends.has(id)) end.broke(why)
    })
  }
}
