/**
 * The messages that nodes exchange about a document.
 */

import * as shape from '../../base/shapes.ts'

const { bytes, count, flag, listOf, optional, record, text, tuple, where } = shape

export const VERB = 'zmqnet.yjs'
/** A call fails after 10 s without progress, but may take longer while transferring a large document. */
export const CALL = { timeout: 1000, retries: 9, deadline: 60_000, whenDown: 'fail' } as const
/** Not a valid document name. A message with it asks whether a node has any document. */
export const ANY_DOCUMENT = ''

/** A number of changes, and the id of the provider that made them. */
const Changes = tuple({ id: shape.number, count })
const content = {
  /** Changes as Yjs updates. Yjs validates each one. */
  updates: optional(where<readonly Uint8Array[]>(Array.isArray)),
  /** The kind of each shared type, by name. */
  kinds: optional(listOf(where<readonly [name: string, kind: string]>(Array.isArray))),
  /** The sender's own awareness states. */
  presence: optional(bytes),
  /** The sender's state vector, which requests the changes that it is missing. */
  vector: optional(bytes),
}

export const Message = record({
  /** The name of the document. */
  name: text,
  ...content,
  /** How many of the receiver's changes the sender has. */
  has: optional(Changes),
  /** The sender no longer shares the document. */
  leaves: optional(flag),
})
export type Message = shape.TypeOf<typeof Message>

/** The reply to a message with a vector. */
export const State = record({ ...content, count: optional(Changes) })
