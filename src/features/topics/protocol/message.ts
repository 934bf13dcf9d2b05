/**
 * The message type, and the decoder for batches (T8). Times on the wire are ages, because clocks differ
 * between machines. The decoder validates its input and stops at the first malformed message.
 */

import { isBytes } from '../../../base/realm.ts'
import {
  type Body,
  ByteReader,
  type ByteWriter,
  bodyType,
  HEADER_BLOCK_BYTES,
  NO_BYTES,
} from '../../../node/facades/wire.ts'
import { MAX_TOPIC_LENGTH } from './filters.ts'

/** One message of a stream. Times are milliseconds on this node's clock. */
export interface Message {
  readonly topic: string
  /** Sequence number within the stream, from 1. */
  readonly seq: number
  readonly at: number
  /** Infinity if the message does not expire. */
  readonly expiresAt: number
  readonly body: Body
  /** Encoded headers; undefined when there are none. */
  readonly headers?: Uint8Array | undefined
}

/** Estimated memory overhead of a message, in addition to its body, headers and topic. */
const RECORD_BYTES = 200

export function sizeOf(message: Message): number {
  const bodyBytes = message instanceof PackedMessage ? message.bodyBytes : message.body.bytes.length
  return bodyBytes + (message.headers?.length ?? 0) + message.topic.length + RECORD_BYTES
}

/** A message before the packer adds its sequence number and publish time. */
export interface Content extends Pick<Message, 'topic' | 'body' | 'headers'> {
  /** Infinity if the message does not expire. */
  readonly expiryMs: number
}

/**
 * A message whose body is read from the encoded batch on demand. A publisher holds thousands of these until
 * its subscribers respond, and any extra object per message would add garbage collection work.
 */
export class PackedMessage implements Message {
  readonly topic: string
  readonly seq: number
  readonly at: number
  readonly headers: Uint8Array | undefined
  readonly bodyBytes: number
  /** Undefined for no expiry, because Infinity would be allocated as a heap number. */
  readonly #expiryMs: number | undefined
  readonly #type: Body['type']
  readonly #buffer: Buffer
  readonly #end: number

  /** The body must be the last bytes written to `writer`. */
  constructor({ topic, body, headers, expiryMs }: Content, seq: number, at: number, writer: ByteWriter) {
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

/** A UTF-16 code unit takes up to three bytes in UTF-8. */
export const MAX_TOPIC_BYTES = 3 * MAX_TOPIC_LENGTH
/** Larger durations are bogus. They are clamped, so that a keeper can still encode the message again. */
const MAX_MS = 2 ** 48

/** Decodes a batch from a peer. The bodies are views of `packed`. */
export function unpackMessages(packed: unknown, now: number): { incarnation: number; messages: Message[] } {
  const reader = new ByteReader(isBytes(packed) ? packed : NO_BYTES, now)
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

/** Copies a message and its body. Binary values are views of the body, and a handler may modify them. */
export function ownCopy(message: Message): Message {
  const { topic, seq, at, expiresAt, body, headers } = message
  return { topic, seq, at, expiresAt, body: { type: body.type, bytes: Buffer.from(body.bytes) }, headers }
}
