/**
 * The streams of a node's clients. The node makes the call, and passes the frames on in both directions.
 * Credit goes from end to end, so the node holds no more than the window of each stream. A client cannot be
 * called, so it asks for its frames again and again.
 */

import { ZmqnetError } from '../../errors.ts'
import type { BodyValue } from '../../node/api/messages.ts'
import {
  answer,
  bodyAs,
  CLIENT_HEADER,
  checkAllowed,
  decodeBody,
  FRAMES_VERB,
  type Host,
  type InnerContext,
  MAX_MS,
  Refusal,
  Snapshot,
  STREAM_VERB,
} from '../../node/host.ts'
import { Queue } from '../channel/queue.ts'
import { readFrame, relayed } from './frames.ts'
import { ClientFrames, ClientStream } from './messages.ts'
import type { Route } from './order.ts'
import type { ReaderEnd } from './reading.ts'
import type { Streams } from './streams.ts'
import type { Wire } from './wire.ts'

/** A request for frames is answered after this time, also without any. That shows a broken connection. */
const ANSWER_MS = 1000
/** The same without an open stream. An open request would hold up a client that closes. */
const LAST_ANSWER_MS = 10
/** A client is gone when it has not asked for so long: without a connection, and with one. */
const GONE_MS = { disconnected: 3000, connected: 30_000 }

interface Relayed {
  /** The id that the stream has between the members. */
  readonly id: number
  readonly context: InnerContext
  wire: Wire | undefined
}

/** What waits for one incarnation of a client. */
class Mailbox {
  readonly frames = new Queue(Number.POSITIVE_INFINITY)
  /** By the id that the client has given. */
  readonly streams = new Map<number, Relayed>()
  askedAt: number
  /** Ends the wait of the last request. */
  answer = (): void => {}

  constructor(now: number) {
    this.askedAt = now
  }
}

export class Relay {
  readonly #host: Host
  readonly #streams: Streams
  /** At most one for each session of a client, and for those that ended in the last seconds. */
  readonly #mailboxes = new Map<string, Mailbox>()

  constructor(host: Host, streams: Streams) {
    this.#host = host
    this.#streams = streams
    const forClients = { forClients: true }
    host.handleReserved(STREAM_VERB, (order, context) => this.#call(order, context), forClients)
    host.handleReserved(FRAMES_VERB, (order, { from }) => this.#exchange(order, from), forClients)
  }

  #call(order: unknown, context: InnerContext): Promise<unknown> {
    const { verb, stream, ...encoded } = bodyAs(ClientStream, order)
    const decoded = decodeBody(encoded)
    if (!decoded.ok) throw new Refusal('bad-body', decoded.error)
    const mailbox = this.#mailboxOf(context.from, stream.incarnation)
    const own: Relayed = { id: this.#streams.nextId(), context, wire: undefined }
    const broken = new AbortController()
    const end: ReaderEnd = {
      receive: (frame, wire) => {
        own.wire = wire
        if (mailbox.frames.count === 0) this.#host.inNextTurn(() => mailbox.answer())
        mailbox.frames.add(relayed(frame, stream.id))
      },
      broke: (why) => broken.abort(why),
    }
    return answer(async (): Promise<BodyValue> => {
      checkAllowed(this.#host.name, verb, context)
      const headers = { ...context.headers, [CLIENT_HEADER]: context.from }
      const call = {
        verb,
        body: new Snapshot(decoded.value),
        wantsItems: stream.wantsItems,
        input: stream.hasInput || undefined,
        route: { ...(stream.route as Route), headers },
        startMs: stream.startMs,
        deadlineMs: Math.max(1, Math.min(context.remainingMs, MAX_MS)),
      }
      context.signal.addEventListener('abort', () => broken.abort(), { once: true })
      mailbox.streams.set(stream.id, own)
      try {
        return await this.#streams.open(call, { id: own.id, end, signal: broken.signal })
      } catch (cause) {
        const { reason } = broken.signal
        if (typeof reason !== 'string') throw cause
        const { peer } = cause as ZmqnetError
        const message = `Cannot stream "${verb}" on "${peer}": ${reason}`
        throw new ZmqnetError({ code: 'PEER_DOWN', outcome: 'unknown', message, ...(peer && { peer }) })
      } finally {
        mailbox.streams.delete(stream.id)
        if (mailbox.streams.size === 0) mailbox.answer()
      }
    })
  }

  async #exchange(order: unknown, client: string): Promise<readonly Uint8Array[] | undefined> {
    const { incarnation, frames } = bodyAs(ClientFrames, order)
    const mailbox = this.#mailboxOf(client, incarnation)
    mailbox.askedAt = this.#host.now
    if (frames.length === 0) {
      mailbox.answer()
      if (mailbox.frames.count === 0)
        await new Promise<void>((resolve) => {
          mailbox.answer = resolve
          if (mailbox.streams.size === 0) this.#host.after(LAST_ANSWER_MS, resolve)
        })
      return mailbox.frames.take()
    }
    for (const frame of frames.map(readFrame)) {
      const stream = frame?.to === 'provider' ? mailbox.streams.get(frame.id) : undefined
      if (frame === undefined || stream?.wire === undefined) continue
      await stream.wire.room()
      stream.wire.write(relayed(frame, stream.id))
    }
    return undefined
  }

  #mailboxOf(client: string, incarnation: number): Mailbox {
    const key = `${client} ${incarnation}`
    const known = this.#mailboxes.get(key)
    if (known !== undefined) return known
    const mailbox = new Mailbox(this.#host.now)
    this.#mailboxes.set(key, mailbox)
    const stop = this.#host.every(ANSWER_MS, () => {
      mailbox.answer()
      const quietMs = this.#host.now - mailbox.askedAt
      const [first] = mailbox.streams.values()
      const isConnected = quietMs < ANSWER_MS || first?.context.checkConnection() === true
      if (quietMs >= GONE_MS[isConnected ? 'connected' : 'disconnected'])
        for (const { context } of mailbox.streams.values()) context.abort('unreachable')
      if (mailbox.streams.size > 0 || quietMs < GONE_MS.disconnected) return
      this.#mailboxes.delete(key)
      stop()
    })
    return mailbox
  }
}
