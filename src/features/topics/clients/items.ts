/**
 * What a client gets for one subscription (T5; protocol.md, U4 to U8). It asks again and again for what has
 * arrived. Each request says which items it has, so a reply can be lost without harm, and says what it
 * subscribes to, so a node that has restarted can go on. When the number of a client is not the one that its
 * node expects, the client has missed something.
 */

import type { Body } from '../../../node/host.ts'
import type { About } from '../api.ts'
import type { Gap } from '../gap.ts'

/** The node answers after this time, even when nothing has arrived. */
export const ANSWER_MS = 10_000
/** The node keeps a subscription for so long after its last request. */
export const KEEP_MS = 60_000

/** The value is encoded on its own, because it may be nested as deeply as a body allows. */
export type Item = { readonly body: Body; readonly about: About } | { readonly gap: Gap }

export interface Items {
  /** The number of the first item. */
  readonly next: number
  readonly items: readonly Item[]
  /** In the first reply: this node finishes the subscriptions of a client that closes. */
  readonly drains?: true
  /** The client closes, and has had all that was left. */
  readonly isLast?: true
}
