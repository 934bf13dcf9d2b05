/**
 * The test vectors of docs/reference/vectors.json, turned into messages and bytes. One table drives encoding,
 * decoding and the corruption tests.
 */

import { readFileSync } from 'node:fs'
import { encodeHeaders, type MessageHeaders } from '../../../src/core/wire/headers.ts'
import type { Body, BodyType, Message } from '../../../src/core/wire/messages.ts'

export interface Vector {
  readonly name: string
  readonly clause: string
  readonly decodeOnly: boolean
  readonly unknown: number
  readonly messages: readonly Message[]
  readonly frames: readonly Buffer[]
}

export interface MalformedVector {
  readonly name: string
  readonly clause: string
  readonly frames: readonly Buffer[]
  readonly error: string
  /** How many messages stand before the fault. */
  readonly messages: number
}

interface JsonVector {
  readonly name: string
  readonly clause: string
  readonly decodeOnly?: boolean
  readonly unknown?: number
  readonly messages: readonly JsonMessage[]
  readonly frames: readonly string[]
}

type JsonMessage = Readonly<Record<string, unknown>> & { readonly kind: string }

interface JsonFile {
  readonly vectors: readonly JsonVector[]
  readonly sealed: readonly { name: string; number: number; frames: string[]; frame: string }[]
  readonly malformed: readonly (Omit<JsonVector, 'messages'> & {
    readonly messages?: number
    readonly error: string
  })[]
}

/** These fields are bytes. In the file, they are hexadecimal texts. */
const BYTES = new Set(['nonce', 'hello', 'certificate', 'signature', 'statements', 'card', 'cards', 'item'])

const file = JSON.parse(
  readFileSync(new URL('../../../../docs/reference/vectors.json', import.meta.url), 'utf8'),
) as JsonFile

export const vectors: readonly Vector[] = file.vectors.map((vector) => ({
  name: vector.name,
  clause: vector.clause,
  decodeOnly: vector.decodeOnly ?? false,
  unknown: vector.unknown ?? 0,
  messages: vector.messages.map(messageOf),
  frames: vector.frames.map(bytesOf),
}))

export const malformedVectors: readonly MalformedVector[] = file.malformed.map((vector) => ({
  name: vector.name,
  clause: vector.clause,
  frames: vector.frames.map(bytesOf),
  error: vector.error,
  messages: vector.messages ?? 0,
}))

export const sealedVectors = file.sealed.map((vector) => ({
  ...vector,
  frames: vector.frames.map(bytesOf),
  frame: bytesOf(vector.frame),
}))

/** "7a01 61*3" is 7a 01 61 61 61. */
export function bytesOf(text: string): Buffer {
  const parts = text.split(' ').map((part) => {
    const [hex = '', times = '1'] = part.split('*')
    return Buffer.from(hex.repeat(Number(times)), 'hex')
  })
  return Buffer.concat(parts)
}

function messageOf(json: JsonMessage): Message {
  const message = withBytes(json) as Record<string, unknown>
  const body = json.body as { type: BodyType; hex: string } | undefined
  if (body !== undefined) message.body = { type: body.type, bytes: bytesOf(body.hex) } satisfies Body
  if (json.head !== undefined) message.head = messageOf(json.head as JsonMessage)
  if (json.deadlineAt === null) message.deadlineAt = Number.POSITIVE_INFINITY
  if (json.kind === 'request' || json.kind === 'send') {
    message.expiresAt = Number.POSITIVE_INFINITY
    message.headers = encodeHeaders((json.headers ?? {}) as MessageHeaders)
  }
  return message as unknown as Message
}

function withBytes(json: unknown, name = ''): unknown {
  if (Array.isArray(json)) return json.map((item) => withBytes(item, name))
  if (typeof json === 'string' && BYTES.has(name)) return Uint8Array.from(bytesOf(json))
  if (typeof json !== 'object' || json === null) return json
  return Object.fromEntries(Object.entries(json).map(([key, value]) => [key, withBytes(value, key)]))
}
