/**
 * The requests of the store and their replies. A client sends them to its node, and a node to a serving
 * member. Keys are those of users, and values are sealed (values.ts).
 */

import { isBytes } from '../../base/realm.ts'
import {
  anything,
  bytes,
  count,
  flag,
  type MessageShape,
  optional,
  record,
  type TypeOf,
  text,
  tuple,
  where,
  wholeListOf,
} from '../../base/shapes.ts'
import { MAX_MS } from '../../node/host.ts'
import { isKey, MAX_KEYS, MAX_LIST, MAX_SEALED_BYTES, MIN_TTL_MS } from './values.ts'

/** Between members. */
export const SERVE_VERB = 'zmqnet.store'
/** The key on the card of a serving member. */
export const STORE_KEY = 'zmqnet.store'

export const Card = record({ engine: text, location: text, id: optional(text), problem: optional(text) })

/** `id` is the store that the sender means. A client leaves it to its node. */
export const Envelope = tuple({ kind: text, request: anything, id: optional(text) })

const between = (least: number, most: number) =>
  where<number>((body) => Number.isInteger(body) && (body as number) >= least && (body as number) <= most)
const key = where<string>(isKey)
const prefix = where<string>((body) => body === '' || isKey(body))
const sealed = where<Uint8Array>(
  (body) => isBytes(body) && body.length > 0 && body.length <= MAX_SEALED_BYTES,
)
const ownerId = where<string>((body) => typeof body === 'string' && body.length <= 64)

/** One acquisition of a lock: the revision of its owner record in a store. */
const Fence = tuple({ name: key, revision: count, store: text })
export type Fence = TypeOf<typeof Fence>

const Change = tuple({ key: text, value: optional(bytes) })
export type Change = TypeOf<typeof Change>

const REQUESTS = {
  get: tuple({ key }),
  list: tuple({ prefix, limit: between(1, MAX_LIST), after: optional(prefix) }),
  commit: tuple({
    conditions: wholeListOf(tuple({ key, revision: count }), MAX_KEYS),
    writes: wholeListOf(tuple({ key, value: optional(sealed) }), MAX_KEYS),
    fence: optional(Fence),
  }),
  /** It waits for a change of these keys, but not beyond the revision `until`. */
  changes: tuple({ prefix, after: count, waitMs: count, until: optional(count) }),
  acquire: tuple({ name: key, id: ownerId, holder: text, ttl: between(MIN_TTL_MS, MAX_MS), waitMs: count }),
  renew: tuple({ fence: Fence }),
  release: tuple({ name: key, fence: Fence }),
  /** The waiter gives up, and frees a lock that it got without knowing it. */
  withdraw: tuple({ name: key, id: ownerId }),
  describe: tuple({}),
  /** Later tokens are higher than this one. */
  raise: tuple({ token: between(0, 2 ** 52 + 2 ** 51) }),
}

const Done = tuple({ ok: flag })
const REPLIES = {
  get: tuple({ revision: count, value: optional(bytes) }),
  list: tuple({
    entries: wholeListOf(tuple({ key: text, value: bytes, revision: count })),
    revision: count,
    more: flag,
    store: text,
  }),
  commit: tuple({ ok: flag, revision: count }),
  /** All changes up to `revision`, unless the history is gone. */
  changes: tuple({
    revisions: wholeListOf(tuple({ revision: count, writes: wholeListOf(Change) })),
    revision: count,
    isGone: flag,
    store: text,
  }),
  /**
   * `waitedMs` passed between the arrival of the request and the commit. Without it, that time is unknown.
   */
  acquire: record({
    grant: optional(tuple({ fence: Fence, token: count, waitedMs: optional(count) })),
    holder: optional(text),
  }),
  renew: Done,
  release: Done,
  withdraw: Done,
  /** `token` is the highest that any holder can have had. */
  describe: record({
    store: text,
    revision: count,
    token: count,
    locks: wholeListOf(record({ name: text, holder: text, token: count, ttl: count })),
    lockCount: count,
  }),
  raise: Done,
}

export type Kind = keyof typeof REQUESTS
export type Request<K extends Kind> = TypeOf<(typeof REQUESTS)[K]>
export type Reply<K extends Kind> = TypeOf<(typeof REPLIES)[K]>

export function isKind(kind: string): kind is Kind {
  return Object.hasOwn(REQUESTS, kind)
}

export function requestShape<K extends Kind>(kind: K): MessageShape<Request<K>> {
  return REQUESTS[kind] as MessageShape<Request<K>>
}

export function replyShape<K extends Kind>(kind: K): MessageShape<Reply<K>> {
  return REPLIES[kind] as MessageShape<Reply<K>>
}

export function onlyReads(kind: Kind): boolean {
  return kind === 'get' || kind === 'list' || kind === 'changes' || kind === 'describe'
}

/** How long a serving member may hold a request before it answers. */
export function waitOf(request: Request<Kind>): number {
  return 'waitMs' in request ? request.waitMs : 0
}
