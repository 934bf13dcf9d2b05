/**
 * Decides how much of a restricted client's request is decoded before its rights are checked. A decoded value
 * takes up to 60 times its bytes, so a forbidden request could otherwise exhaust the heap.
 */

import { encodeBody } from '../../core/wire/body.ts'
import type { Body } from '../../core/wire/messages.ts'
import { peekFirstText, scanMsgpack } from '../../core/wire/msgpack.ts'
import { asBuffer } from '../../core/wire/reader.ts'
import { HandlerRefusal } from '../errors/refusal.ts'

/** A body of this many bytes has at most as many values. Our own requests have a few thousand at most. */
const MAX_VALUES = 65_536
const MAX_TEXT_BYTES = 4 * 1024 * 1024

/**
 * `permits` is set for a request of the form `[name, options, user's value]`. A forbidden one loses its
 * value, so that its handler refuses it as usual. All other requests carry the user's values as bytes.
 */
export function guardBody(body: Body, permits: ((name: string) => boolean) | undefined): Body {
  if (body.type !== 'msgpack' || body.bytes.length <= MAX_VALUES) return body
  const bytes = asBuffer(body.bytes)
  const name = permits && peekFirstText(bytes)
  if (name !== undefined) return permits?.(name) ? body : encodeBody([name, {}])
  const { values, textBytes } = scanMsgpack(bytes)
  if (values <= MAX_VALUES && textBytes <= MAX_TEXT_BYTES) return body
  throw new HandlerRefusal('bad-body', 'The body is not a message of this verb')
}
