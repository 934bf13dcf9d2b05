/**
 * Encodes messages in the wire format (T8); message.ts decodes them. A message is encoded when it is
 * published, and the same bytes serve as the copy that the publisher keeps.
 */

import { ByteWriter, bodyType, HEADER_BLOCK_BYTES, NO_BYTES } from '../../../node/facades/wire.ts'
import { type Content, MAX_TOPIC_BYTES, type Message, PackedMessage } from './message.ts'

/** Wire overhead of a message, in addition to its topic, headers and body. */
export const MESSAGE_OVERHEAD_BYTES = 37
const INCARNATION_BYTES = 8
/** Size of the two time fields: the age, and the time until expiry. */
const TIMES_BYTES = 16

/** Encodes the messages of one incarnation of a publisher, one batch after the other. */
export class MessagePacker {
  readonly #bufferBytes: number
  #writer = new ByteWriter(0)
  /** Buffer offset of the current batch. */
  #start = 0
  #messages: Message[] = []
  /** Offsets from the start of the batch: of each message's time fields, and of its end. */
  #timesAt: number[] = []
  #ends: number[] = []

  /** Batches share buffers of this size, because allocating one per small batch would dominate the cost. */
  constructor(bufferBytes: number) {
    this.#bufferBytes = bufferBytes
  }

  /** Appends a message to the current batch. Copies the body. */
  add(content: Content, seq: number, at: number): Message {
    const { topic, body, headers } = content
    const writer = this.#reserve(INCARNATION_BYTES + maxBytesOf(content))
    if (this.#messages.length === 0) writer.position += INCARNATION_BYTES
    writer.text(topic, MAX_TOPIC_BYTES)
    writer.number(seq)
    this.#timesAt.push(writer.position - this.#start)
    writer.position += TIMES_BYTES
    writer.bytes(headers ?? NO_BYTES, HEADER_BLOCK_BYTES)
    bodyType.write(writer, body.type)
    writer.number(body.bytes.length)
    writer.buffer.set(body.bytes, writer.position)
    writer.position += body.bytes.length
    this.#ends.push(writer.position - this.#start)
    const message = new PackedMessage(content, seq, at, writer)
    this.#messages.push(message)
    return message
  }

  /** Finishes the batch, and fills in the ages of its messages, which are known only at this point. */
  take(incarnation: number, now: number): Packed {
    const writer = this.#reserve(this.#messages.length === 0 ? INCARNATION_BYTES : 0)
    const start = this.#start
    const messages = this.#messages
    const ends = this.#ends
    writer.position = start
    writer.number(incarnation)
    for (let index = 0; index < messages.length; index += 1) {
      const { at, expiresAt } = messages[index] as Message
      writer.position = start + (this.#timesAt[index] as number)
      writer.number(now - at)
      writer.number(expiresAt === Number.POSITIVE_INFINITY ? 0 : Math.max(1, expiresAt - now))
    }
    writer.position = start + (ends.at(-1) ?? INCARNATION_BYTES)
    this.#start = writer.position
    this.#messages = []
    this.#timesAt = []
    this.#ends = []
    const bytes = writer.buffer.subarray(start, writer.position)
    // Do not retain the oversized buffer of a large message.
    if (writer.buffer.length > this.#bufferBytes) this.#moveTo(0)
    return { messages, bytes, ends }
  }

  #reserve(sizeBytes: number): ByteWriter {
    const { position, buffer } = this.#writer
    if (position + sizeBytes > buffer.length)
      this.#moveTo(Math.max(this.#bufferBytes, position - this.#start + sizeBytes))
    return this.#writer
  }

  /** Copies the current batch to a new buffer. Messages already added still reference the old one. */
  #moveTo(sizeBytes: number): void {
    const { position, buffer } = this.#writer
    this.#writer = new ByteWriter(sizeBytes)
    this.#writer.position = buffer.copy(this.#writer.buffer, 0, this.#start, position)
    this.#start = 0
  }
}

/** A finished batch. */
export interface Packed {
  readonly messages: readonly Message[]
  readonly bytes: Buffer
  /** Where each message ends in `bytes`. */
  readonly ends: readonly number[]
}

function maxBytesOf({ topic, body, headers }: Pick<Message, 'topic' | 'body' | 'headers'>): number {
  return MESSAGE_OVERHEAD_BYTES + 3 * topic.length + (headers?.length ?? 0) + body.bytes.length
}

/** Returns the encoded batch with only the wanted messages, for a peer whose filters match just some. */
export function selectMessages({ bytes, ends }: Packed, isWanted: (index: number) => boolean): Uint8Array {
  const parts: Uint8Array[] = []
  let start = 0
  let end = INCARNATION_BYTES
  for (let index = 0; index < ends.length; index += 1) {
    if (!isWanted(index)) continue
    const next = index === 0 ? INCARNATION_BYTES : (ends[index - 1] as number)
    if (next > end) {
      parts.push(bytes.subarray(start, end))
      start = next
    }
    end = ends[index] as number
  }
  parts.push(bytes.subarray(start, end))
  return Buffer.concat(parts)
}

/** Encodes kept messages as one batch. */
export function packMessages(incarnation: number, messages: readonly Message[], now: number): Uint8Array {
  const packer = new MessagePacker(
    messages.reduce((sum, each) => sum + maxBytesOf(each), 2 * INCARNATION_BYTES),
  )
  for (const { topic, seq, at, expiresAt, body, headers } of messages)
    packer.add({ topic, body, headers, expiryMs: expiresAt - at }, seq, at)
  return packer.take(incarnation, now).bytes
}
