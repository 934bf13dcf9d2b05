/**
 * What nodes send each other about a document.
 */

import * as shape from '../../base/shapes.ts'

const { bytes, count, flag, listOf, optional, record, text, tuple, where } = shape

export const VERB = 'zmqnet.yjs'
/** A call may take 10 s without progress, and longer while a large document is on its way. */
export const CALL = { timeout: 1000, retries: 9, deadline: 60_000, whenDown: 'fail' } as const
/**
 * No document has this name. A message with it asks whether a node has any. The reply is a flag; nodes of 0.2
 * reply with nothing.
 */
export const ANY_DOCUMENT = ''

/** So many changes of the provider with this id. */
const Changes = tuple({ id: shape.number, count })
const content = {
  /** Changes, as updates of Yjs. Yjs checks each. */
  updates: optional(where<readonly Uint8Array[]>(Array.isArray)),
  /** The kinds of the shared types, as entries by name. */
  kinds: optional(listOf(where<readonly [name: string, kind: string]>(Array.isArray))),
  /** States of the awareness that belong to the sender. */
  presence: optional(bytes),
  /** The state vector of a sender that asks for what it lacks. */
  vector: optional(bytes),
}

export const Message = record({
  /** The name of the document. */
  name: text,
  ...content,
  /** What the sender has of the receiver's changes. */
  has: optional(Changes),
  /** The sender no longer shares the document. */
  leaves: optional(flag),
})
export type Message = shape.TypeOf<typeof Message>

/** The reply to a message with a vector. */
export const State = record({ ...content, count: optional(Changes) })
