/**
 * What nodes send each other about a document.
 */

import * as shape from '../../base/shapes.ts'

const { bytes, count, flag, listOf, optional, record, text, tuple, where } = shape

export const VERB = 'zmqnet.yjs'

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
