/**
 * What a client gets for one subscription (T5; protocol.md, U4 to U8). It asks again and again for what has
 * arrived. Each request says which items it has, so a reply can be lost without harm, and says what it
 * subscribes to, so a node that has restarted can go on. When the number of a client is not the one that its
 * node expects, the client has missed something.
 *
 * While a request is open, the node pushes small messages (U13). The reply says how many, and the next
 * request confirms them or fetches those that were lost.
 */

import { isBytes } from '../../../base/realm.ts'
import { type Body, decodeBody, encodeBody, MAX_PUSH_BYTES } from '../../../node/host.ts'
import type { About } from '../api.ts'
import type { Gap } from '../gap.ts'

/** The node answers after this time, even when nothing has arrived. */
export const ANSWER_MS = 10_000
/** The same with pushes. A silent client is noticed before KEEP_MS have passed since its last request. */
export const PUSH_ANSWER_MS = 25_000
/** The node keeps a subscription for so long after its last request. */
export const KEEP_MS = 60_000

/** The value is encoded on its own, because it may be nested as deeply as a body allows. */
export interface MessageItem {
  readonly body: Body
  readonly about: About
}

export type Item = MessageItem | { readonly gap: Gap }

export interface Items {
  /** The number of the first item. */
  readonly next: number
  /** So many items from `next` on were pushed. `items` follow them. */
  readonly pushed?: number
  readonly items: readonly Item[]
  /** In the first reply: this node finishes the subscriptions of a client that closes. */
  readonly drains?: true
  /** The client closes, and has had all that was left. */
  readonly isLast?: true
}

type Encoded = MessageItem & { readonly encoded: Uint8Array }

/** The subscriptions of all clients get the same body for one message. */
const encodings = new WeakMap<Body, Encoded>()

/** Encodes a message once for all clients that get it in one millisecond; undefined when it is too large. */
export function encodePush({ body, about }: MessageItem): Encoded | undefined {
  if (body.bytes.length > MAX_PUSH_BYTES) return undefined
  let known = encodings.get(body)
  if (known?.about.ageMs !== about.ageMs) {
    const encoded = encodeBody({ about, body: { type: body.type, bytes: body.bytes } }).bytes
    // The encoding ends with the bytes. The given ones would keep a whole frame in memory until the receipt.
    const bytes = encoded.subarray(encoded.length - body.bytes.length)
    known = { body: { type: body.type, bytes }, about, encoded }
    encodings.set(body, known)
  }
  return known.encoded.length > MAX_PUSH_BYTES ? undefined : known
}

/** Undefined when the bytes are no message. */
export function decodePush(bytes: Uint8Array): MessageItem | undefined {
  const decoded = decodeBody({ type: 'msgpack', bytes })
  const item = (decoded.ok ? decoded.value : undefined) as Partial<MessageItem> | undefined
  const { topic, seq, headers } = item?.about ?? {}
  const isWhole = typeof topic === 'string' && Number.isSafeInteger(seq) && Object(headers) === headers
  return isWhole && isBytes(item?.body?.bytes) ? (item as MessageItem) : undefined
}
