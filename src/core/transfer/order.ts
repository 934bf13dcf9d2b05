/**
 * The order that both ends keep among the transfers of a connection (protocol.md, K24).
 */

import { TRANSFER_BODY_BYTES } from '../wire/limits.ts'
import type { BodyMessage } from '../wire/messages.ts'

interface Transfer {
  readonly head: BodyMessage
  readonly isOrdered: boolean
}

/** True if both are one-way messages with the same verb, and `one` was sent first. */
export function precedes(one: BodyMessage, other: BodyMessage): boolean {
  return (
    one.kind === 'send' && other.kind === 'send' && one.verb === other.verb && one.sequence < other.sequence
  )
}

/** True for a large one-way message, and for any that follows one while the transfers `ahead` last. */
export function keepsOrder(head: BodyMessage, bytes: number, ahead: readonly Transfer[]): boolean {
  if (head.kind !== 'send' || bytes === 0) return false
  return bytes >= TRANSFER_BODY_BYTES || ahead.some((other) => other.isOrdered && precedes(other.head, head))
}
