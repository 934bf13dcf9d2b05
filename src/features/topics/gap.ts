/**
 * How a subscription learns that messages are missing, and what its user can do about that.
 */

/** Why messages are missing. */
export type GapReason = 'expired' | 'evicted' | 'slow' | 'publisher-gone' | 'interrupted' | 'closed'

/** Missing messages. Without numbers, it is not known which ones are missing, or whether there were any. */
export interface Gap {
  /** The publisher, and its incarnation. */
  readonly from: string
  readonly incarnation?: number
  readonly topic?: string
  /** The numbers of the first and the last missing message. */
  readonly first?: number
  readonly last?: number
  /**
   * expired: they were too old. evicted: the publisher only keeps newer ones. slow: the same, because this
   * subscriber did not keep up. publisher-gone: nobody who can be reached has them. interrupted: only for
   * a client that has moved, or whose node has restarted or was out of reach for a minute. closed: the
   * `drain` of this node or client was over.
   */
  readonly reason: GapReason
}

/** For the warning about a gap that the program does not listen to. It has asked for `expired` itself. */
export const CURES: Readonly<Partial<Record<GapReason, string>>> = {
  slow: "make the handler faster, publish with whenSlow: 'wait', or accept it with onGap",
  evicted: 'publish with a higher keep, or accept it with onGap',
  'publisher-gone': 'close publishers before they end, let a node keepFor() them, or accept it with onGap',
  interrupted: 'subscribe at a node instead of a client, or accept it with onGap',
}

export const ABANDONED_CURE = 'read them before you await close(), or accept it with onGap'
