/**
 * Gaps, which report missing messages to a subscription, and the remedies that warnings suggest.
 */

import type { BodyValue, MessageHeaders } from '../../node/api/messages.ts'

/** Why messages are missing. */
export type GapReason = 'expired' | 'evicted' | 'slow' | 'publisher-gone' | 'interrupted' | 'closed'

/** Missing messages. Without `first` and `last`, it is unknown which are missing, or whether any are. */
export interface Gap {
  /** The name of the publisher. */
  readonly from: string
  readonly incarnation?: number
  readonly topic?: string
  /** The sequence numbers of the first and the last missing message. */
  readonly first?: number
  readonly last?: number
  /**
   * - `expired`: the messages passed their `expiry`.
   * - `evicted`: the publisher keeps only newer messages.
   * - `slow`: they were evicted because this subscriber did not keep up.
   * - `publisher-gone`: no reachable node has them.
   * - `interrupted`: a client moved to another node, or its node restarted or was unreachable for a minute.
   * - `closed`: the `drain` of this node or client ended.
   */
  readonly reason: GapReason
}

/** Messages that no worker of a group has handled. Each gap is reported to one worker. */
export interface GroupGap<Value = BodyValue> extends Omit<Gap, 'reason'> {
  readonly group: string
  /**
   * One of the reasons of a Gap, or:
   * - `failed`: the handler threw in its last attempt, or three workers crashed while handling the message.
   * - `group-lost`: all nodes that held the backlog crashed or were cut off. `from` detected the loss.
   */
  readonly reason: GapReason | 'failed' | 'group-lost'
  /** With the reason `failed`: the message's value and headers, and the error. */
  readonly value?: Value
  readonly headers?: MessageHeaders
  readonly error?: unknown
}

/** Remedies in the warning about an unhandled gap. `expired` has none, as the program chose the expiry. */
export const REMEDIES: Readonly<Partial<Record<GapReason, string>>> = {
  slow: "make the handler faster, publish with whenSlow: 'wait', or accept it with onGap",
  evicted: 'publish with a higher keep, or accept it with onGap',
  'publisher-gone': 'close publishers before they end, let a node keepFor() them, or accept it with onGap',
  interrupted: 'subscribe at a node instead of a client, or accept it with onGap',
}

/** Remedies for the gaps of a group. */
export const GROUP_REMEDIES: Readonly<Partial<Record<GroupGap['reason'], string>>> = {
  ...REMEDIES,
  slow: 'keep a worker running, or accept it with onGap',
  failed: 'mend the error that its handler has thrown, or collect such messages with onGap',
  closed: 'let a node keepFor() the group, give close() a longer "drain", or accept it with onGap',
  'group-lost': 'call keepFor({ group }) on a member that stays up, or accept it with onGap',
}

export const ABANDONED_REMEDY = 'read them before you await close(), or accept it with onGap'
