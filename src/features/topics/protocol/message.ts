/**
 * A message on a topic, and how several of them travel together. Times on the wire are ages, because the
 * clocks of two machines differ. Whatever a peer sends is checked here: reading ends at a wrong message.
 */

import { isBytes } from '../../../base/realm.ts'
import type { Body } from '../../../node/host.ts'
import { bodyType, HEADER_BLOCK_BYTES, NO_BYTES, Reader, type Writer } from '../../../node/host.ts'
import { MAX_TOPIC_LENGTH } from './filters.ts'

/** One message of a stream. Times are those of this node's clock, in milliseconds. */
export interface Message {
  readonly topic: string
  /** Its place in the stream, from 1. */
  readonly seq: number
  readonly at: number
  /** Infinity when it does not expire. */
  readonly expiresAt: number
  readonly body: Body
  /** Encoded headers; undefined when there are none. */
  readonly headers?: Uint8Array | undefined
}

/** What a message costs in memory beside its body and its topic. */
const RECORD_BYTES = 200

export function sizeOf(message: Message): number {
  const bodyBytes = message instanceof PackedMessage ? message.bodyBytes : message.body.bytes.length
  return bodyBytes + (message.headers?.length ?? 0) + message.topic.length + RECORD_BYTES
}

/** What a publisher says. The packer adds the number and the time. */
export interface Content extends Pick<Message, 'topic' | 'body' | 'headers'> {
  /** Infinity when it does not expire. */
  readonly expiryMs: number
}

/**
 * A message whose body lies in the bytes that were packed for the peers. A publisher holds thousands of them
 * until its subscribers have answered, and each further object would be copied by the garbage collector.
 */
export class PackedMessage implements Message {
  readonly topic: string
  readonly seq: number
  readonly at: number
  readonly headers: Uint8Array | undefined
  readonly bodyBytes: number
  /** Not Infinity, which would be an object of its own. */
  readonly #expiryMs: number | undefined
  readonly #type: Body['type']
  readonly #buffer: Buffer
  readonly #end: number

  /** The body is what `writer` has written last. */
  constructor({ topic, body, headers, expiryMs }: Content, seq: number, at: number, writer: Writer) {
    this.topic = topic
    this.seq = seq
    this.at = at
    this.headers = headers
    this.bodyBytes = body.bytes.length
    this.#expiryMs = expiryMs === Number.POSITIVE_INFINITY ? undefined : expiryMs
    this.#type = body.type
    this.#buffer = writer.buffer
    this.#end = writer.position
  }

  get expiresAt(): number {
    return this.at + (this.#expiryMs ?? Number.POSITIVE_INFINITY)
  }

  get body(): Body {
    return { type: this.#type, bytes: this.#buffer.subarray(this.#end - this.bodyBytes, this.#end) }
  }
}

/** A character has up to three bytes in UTF-8. */
export const MAX_TOPIC_BYTES = 3 * MAX_TOPIC_LENGTH
/** Longer times are false. They are cut, so that a node that keeps the message can still encode them. */
const MAX_MS = 2 ** 48

/** The messages that a peer sent. Their bodies are views of `packed`. */
export function unpackMessages(packed: unknown, now: number): { incarnation: number; messages: Message[] } {
  const reader = new Reader(isBytes(packed) ? packed : NO_BYTES, now)
  const incarnation = reader.number()
  const messages: Message[] = []
  while (reader.position < reader.end) {
    const topic = reader.knownText(MAX_TOPIC_BYTES)
    const seq = reader.number()
    const at = now - Math.min(reader.number(), MAX_MS)
    const expiresAt = now + (Math.min(reader.number(), MAX_MS) || Number.POSITIVE_INFINITY)
    const given = reader.bytes(HEADER_BLOCK_BYTES)
    const type = bodyType.read(reader)
    const end = reader.number() + reader.position
    if (reader.fault !== '' || seq === 0 || end > reader.end) break
    const body = { type, bytes: reader.buffer.subarray(reader.position, end) }
    reader.position = end
    messages.push({
      topic,
      seq,
      at,
      expiresAt,
      body,
      headers: given.length === 0 ? undefined : given,
    })
  }
  return { incarnation, messages }
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

/** For one of several handlers. Binary values are views of the body, and a handler may change them. */
export function ownCopy(message: Message): Message {
  const { topic, seq, at, expiresAt, body, headers } = message
  return { topic, seq, at, expiresAt, body: { type: body.type, bytes: Buffer.from(body.bytes) }, headers }
}
