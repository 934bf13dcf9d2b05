/**
 * The two effects of a pure protocol class: it sends a message on a connection, or it emits an event to its
 * owner.
 */

import type { ConnectionId } from '../../base/ids.ts'
import type { Message } from './messages.ts'

/** The outputs of a protocol class. `Event` is the union of the events that it emits. */
export interface Out<Event> {
  /**
   * Returns whether the message was accepted. Most callers can ignore it, because the owner gets each message
   * back that was not sent (UnsentCause). Replies and rejects are the exception: for them, this result is the
   * only report.
   */
  send(to: ConnectionId, message: Message): boolean
  emit(event: Event): void
}

/** Why a message was not sent: it expired, or its connection closed. */
export type UnsentCause = 'expired' | 'down'
