/**
 * The one message of a channel. It is a call, and the reply `true` confirms it.
 */

import { bytes, count, listOf, tuple } from '../../base/shapes.ts'

export const BATCH = tuple({
  fromIncarnation: count,
  toIncarnation: count,
  /** Higher than that of each earlier batch of this sender. */
  sequence: count,
  /** Items that the sender has dropped since its last confirmed batch. */
  dropped: count,
  /** Items in the queue behind this batch. */
  waiting: count,
  items: listOf(bytes),
})
