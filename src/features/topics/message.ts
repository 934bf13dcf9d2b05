/**
 * A message on a topic, and how several of them travel together. Times on the wire are ages, because the
 * clocks of two machines differ. Whatever a peer sends is checked here: reading ends at a wrong message.
 */

import { isBytes } from '../../base/realm.ts'
import type { Body } from '../../node/host.ts'
import { bodyType, HEADER_BLOCK_BYTES, NO_BYTES, Reader, Writer } from '../../node/host.ts'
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

export function sizeOf({ body, topic, headers }: Message): number {
  return body.bytes.length + (headers?.length ?? 0) + topic.length + RECORD_BYTES
}

/** What a message takes on the wire beside its topic, its headers and its body. */
export const HEAD_BYTES = 37
/** A character has up to three bytes in UTF-8. */
const MAX_TOPIC_BYTES = 3 * MAX_TOPIC_LENGTH
/** Longer times are false. They are cut, so that a node that keeps the message can still encode them. */
const MAX_MS = 2 ** 48

/** Encodes messages of one incarnation of a publisher for a peer (T8). */
export function packMessages(incarnation: number, messages: readonly Message[], now: number): Uint8Array {
  let maxBytes = 8
  for (const { topic, body, headers } of messages)
    maxBytes += HEAD_BYTES + 3 * topic.length + (headers?.length ?? 0) + body.bytes.length
  const writer = new Writer(maxBytes)
  writer.number(incarnation)
  for (const { topic, seq, at, expiresAt, body, headers } of messages) {
    writer.text(topic, MAX_TOPIC_BYTES)
    writer.number(seq)
    writer.number(now - at)
    writer.number(expiresAt === Number.POSITIVE_INFINITY ? 0 : Math.max(1, expiresAt - now))
    writer.bytes(headers ?? NO_BYTES, HEADER_BLOCK_BYTES)
    bodyType.write(writer, body.type)
    writer.number(body.bytes.length)
    writer.buffer.set(body.bytes, writer.position)
    writer.position += body.bytes.length
  }
  return writer.buffer.subarray(0, writer.position)
}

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
  return { ...message, body: { type: message.body.type, bytes: Buffer.from(message.body.bytes) } }
}

const SLAB_BYTES = 64 * 1024
let slab = new ArrayBuffer(0)
let slabEnd = 0

/** Many copies share one buffer, because a buffer for each costs more than all else in `publish`. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const { length } = bytes
  if (length > SLAB_BYTES / 4) return Buffer.from(bytes)
  if (slabEnd + length > slab.byteLength) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES).buffer
    slabEnd = 0
  }
  const copy = new Uint8Array(slab, slabEnd, length)
  copy.set(bytes)
  slabEnd += length
  return copy
}
