/**
 * MQTT 5 expiry for retained values. Each replica independently replaces an expired value with the same
 * tombstone, so nothing is published.
 */

import { type Entry, isTombstone, usersHeadersOf } from './entry.ts'

/** In seconds. */
const EXPIRY_HEADER = 'mqtt-expiry'
/** A space sorts before any character of a name, so no other writer sorts between value and tombstone. */
const EXPIRED_SUFFIX = ' (expired)'

/** Returns the time at which an entry expires, or undefined if it never does. */
export function expiryOf(entry: Entry): number | undefined {
  const seconds = isTombstone(entry) ? 0 : Number(usersHeadersOf(entry)[EXPIRY_HEADER])
  return seconds > 0 ? entry.at + seconds * 1000 : undefined
}

/**
 * The tombstone keeps the value's stamp, so it replaces that value but no later one. It also keeps the
 * value's time (clamped to `oldestAt`), so that it does not look like a recent write and cancel a will.
 */
export function tombstoneFor(entry: Entry, oldestAt: number): Entry {
  const { topic, stamp, from, incarnation, seq, at, isOwn = false, sources } = entry
  const body = { type: 'none', bytes: new Uint8Array(0) } as const
  const version = { stamp, from: from + EXPIRED_SUFFIX, incarnation }
  return { ...version, topic, seq, at: Math.max(at, oldestAt), body, headers: undefined, isOwn, sources }
}

export function hasExpired({ from }: Entry): boolean {
  return from.endsWith(EXPIRED_SUFFIX)
}
