/**
 * The storage format: the key prefixes and the store's internal records. ../README.md describes this format,
 * which later releases must be able to open.
 */

import {
  count,
  flag,
  listOf,
  type MessageShape,
  optional,
  record,
  type TypeOf,
  text,
  tuple,
} from '../../../base/shapes.ts'
import { encodeBody } from '../../../node/facades/wire.ts'
import type { Write } from '../engine.ts'
import { DEFAULT_TTL_MS, openValue, seal } from '../protocol/values.ts'

export const FORMAT = 1

/** The prefixes of values, and of the two records of a lock (P4). */
export const VALUES = 'k/'
export const OWNERS = 'o/'
export const RENEWALS = 'r/'
/** The prefix of expiry records (P14). */
export const EXPIRIES = 'x/'
export const META = 'm'
/** The prefix of the marks of unfinished imports (P13). */
export const IMPORTS = 'i/'

/** An ended generation: the revision that began it, and the last one that its successor had read. */
const Ancestor = tuple({ generation: text, from: count, head: count })

/** A token is an owner record's revision plus the `offset` at that time. 0.3 stored no generations. */
export const Meta = record({
  format: count,
  id: text,
  offset: count,
  generation: optional(text),
  ancestors: optional(listOf(Ancestor)),
})
export type Meta = TypeOf<typeof Meta>
/** The part of Meta that every later format must keep. */
export const AnyMeta = record({ format: count })

export const Owner = record({ id: text, holder: text, ttl: count, offset: count })
export type Owner = TypeOf<typeof Owner>

/** `token` comes from the export's header, and distinguishes it from other exports of the same store. */
export const Import = record({ token: count, lacksJobs: optional(flag) })

/** After a write with `ttl: 'keep'`, `from` is the revision that began the lifetime. */
export const Expiry = record({ ttl: count, expiresAt: count, from: optional(count) })
export type Expiry = TypeOf<typeof Expiry>

/** Negative if the key has expired. Capped at `ttl`, in case the wall clock is behind. */
export function leftMsOf({ ttl, expiresAt }: Expiry, wallNow: number): number {
  return Math.min(ttl, Math.ceil(expiresAt - wallNow))
}

/** Placeholder value: only its revision matters. An engine with a clock stores a stamp instead. */
export const RENEWAL = Uint8Array.of(0)

export function writeOf<T>(key: string, shape: MessageShape<T>, fields: T): Write {
  return { key, value: seal(key, encodeBody(shape.encode(fields))) }
}

/** Undefined when the record is damaged. */
export function recordOf<T>(key: string, shape: MessageShape<T>, stored: Uint8Array): T | undefined {
  try {
    return shape.decode(openValue('read a record', key, stored))
  } catch {
    return undefined
  }
}

/** A damaged record still blocks its lock, and expires like any other. */
export function ownerOf(key: string, stored: Uint8Array): Owner {
  return recordOf(key, Owner, stored) ?? { id: '', holder: 'unknown', ttl: DEFAULT_TTL_MS, offset: 0 }
}

export function lockDeletions(name: string): readonly Write[] {
  return [{ key: OWNERS + name }, { key: RENEWALS + name }]
}
