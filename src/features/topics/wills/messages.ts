/**
 * Wire messages and limits for wills (T17).
 */

import { bytes, count, flag, listOf, optional, type TypeOf, text, tuple } from '../../../base/shapes.ts'
import { topic } from '../protocol/verbs.ts'
import type { Publication } from '../publishing/publication.ts'
import { bodyType } from '../retained/messages.ts'

/** Limits per node, including the wills of its devices. */
export const MAX_WILLS = 65_536
export const MAX_WILLS_BYTES = 16 * 2 ** 20
export const MAX_WILL_BYTES = 64 * 1024

/** Key prefixes. A node's will is keyed by OF_NODE + topic, and a device's by OF_DEVICE + device id. */
export const OF_NODE = 'n'
export const OF_DEVICE = 'd'

export interface Will {
  /** Undefined for a device without a will. Its entry still cancels the will of its previous connection. */
  readonly message: Pick<Publication, 'topic' | 'body' | 'headers' | 'retain'> | undefined
  /** When the will was registered, on this node's clock. */
  readonly at: number
}

const Message = tuple({ topic, type: bodyType, bytes, retain: flag, headers: optional(bytes) })

/** Changes to the sender's wills, or with `isFirst` a fresh set. The reply `false` requests a full resend. */
export const WILLS = 'zmqnet.wills'
export const Changes = tuple({
  incarnation: count,
  isFirst: flag,
  made: listOf(tuple({ key: text, ageMs: count, message: optional(Message) })),
  withdrawn: listOf(text),
})
export type Changes = TypeOf<typeof Changes>

/** Announces that the sender has published the wills of the given incarnation. */
export const DONE = 'zmqnet.wills.done'
export const Done = tuple({ from: text, incarnation: count })

/** Notifies the recipient that it was presumed dead, and that its wills were published `agoMs` ago. */
export const WILLS_PUBLISHED = 'zmqnet.wills.mourned'
export const WillsPublished = tuple({ incarnation: count, agoMs: count })

export function sizeOf({ message }: Will, key: string): number {
  const { topic = '', body, headers } = message ?? {}
  return 50 + key.length + topic.length + (body?.bytes.length ?? 0) + (headers?.length ?? 0)
}

export function packedWill(key: string, { message, at }: Will, now: number): Changes['made'][number] {
  const ageMs = Math.max(0, now - at)
  if (message === undefined) return { key, ageMs, message }
  const { topic, body, retain, headers } = message
  return { key, ageMs, message: { topic, ...body, retain, headers } }
}

/** Copies the bytes, because they are a slice of a larger buffer. */
export function unpackedWill({ ageMs, message }: Changes['made'][number], now: number): Will {
  if (message === undefined) return { message, at: now - ageMs }
  const { topic, type, bytes: given, retain, headers } = message
  const body = { type, bytes: new Uint8Array(given) }
  return { message: { topic, body, retain, headers: headers && new Uint8Array(headers) }, at: now - ageMs }
}
