/**
 * Turns a value of the mesh into the payload of an MQTT message (Q2). The other direction needs no code,
 * because payloads stay bytes in the mesh.
 */

import { isBytes } from '../../../base/realm.ts'

const EMPTY = Buffer.alloc(0)

/** Bytes stay and are not copied, a string becomes UTF-8, undefined is empty, and the rest is JSON. */
export function payloadOf(value: unknown): Buffer {
  if (value === undefined) return EMPTY
  if (Buffer.isBuffer(value)) return value
  if (isBytes(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  return Buffer.from(typeof value === 'string' ? value : jsonOf(value))
}

/** JSON.stringify throws for a bigint. As a string it keeps all its digits in every reader. */
function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value)
  } catch {
    return JSON.stringify(value, (_key, part: unknown) => (typeof part === 'bigint' ? `${part}` : part))
  }
}
