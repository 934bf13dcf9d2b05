/**
 * Which one-way messages block later ones of their verb, and when those may follow without an ACK (K24).
 */

import { RESERVED_PREFIX } from '../wire/built-in-verbs.ts'
import { TRANSFER_BODY_BYTES } from '../wire/limits.ts'
import type { HeldSends } from './operation-table.ts'
import type { PendingRequest } from './pending-request.ts'

/** Each small message behind a large one takes a transfer, so many are faster if they wait for its ACK. */
const MAX_SMALL_FOLLOWERS = 6

/** True for a large one-way message whose verb keeps its order. */
export function blocksVerb({ request, quota, sizeBytes }: PendingRequest): boolean {
  if (request.kind !== 'send' || !quota.isLarge(sizeBytes)) return false
  return request.isChained === true || !request.verb.startsWith(RESERVED_PREFIX)
}

/** True if the first waiting message may leave: none is ahead, or the window has room up to a large one. */
export function mayFollow({ bytes, waiting }: HeldSends<PendingRequest>, windowBytes: number): boolean {
  if (bytes === 0) return true
  let [roomBytes, count] = [windowBytes - bytes, 0]
  for (const { request } of waiting) {
    const { length } = request.body.bytes
    roomBytes -= length
    // An empty body has no chunk that could keep its place.
    if (roomBytes < 0 || length === 0 || count > MAX_SMALL_FOLLOWERS) return false
    if (length >= TRANSFER_BODY_BYTES) return true
    count += 1
  }
  return false
}
