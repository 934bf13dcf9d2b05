/** Turns the bytes of one input into the pieces that a target needs. The same input gives the same pieces. */

import { crc32 } from 'node:zlib'

const SEPARATOR = Buffer.from('\xff||\xff', 'latin1')
/** Stands for a large run of bytes. Large inputs would slow down all mutations. */
export const FILLER = Buffer.from('\xff**\xff', 'latin1')
export const FILLER_BYTES = 33_000

/** Mutations of single bytes rarely turn one kind of JSON value into another. */
export const JSON_WORDS = ['null', 'true', '-1', '1e99', '[]', '{}', '""'].flatMap((value) => [
  value,
  `${value},`,
  `${value},"x":`,
])

/** Replaces the first FILLER. */
export function inflate(input) {
  const at = input.indexOf(FILLER)
  if (at < 0) return input
  const rest = input.subarray(at + FILLER.length)
  return Buffer.concat([input.subarray(0, at), Buffer.alloc(FILLER_BYTES, 0xff), rest])
}

/** Joins several values into one input. A separator survives mutations that a length would not. */
export function joinParts(parts) {
  return Buffer.concat(parts.flatMap((part) => [SEPARATOR, Buffer.from(part)]).slice(1))
}

export function splitParts(input) {
  const parts = []
  let start = 0
  for (let end = input.indexOf(SEPARATOR); end >= 0; end = input.indexOf(SEPARATOR, start)) {
    parts.push(input.subarray(start, end))
    start = end + SEPARATOR.length
  }
  return [...parts, input.subarray(start)]
}

/** Cuts a stream into chunks as a network might. Each is a copy, because some readers work in place. */
export function cutIntoChunks(bytes) {
  let state = crc32(bytes)
  const maxSize = [1, 3, 16, 256][state & 3] + (bytes.length >> 6)
  const chunks = []
  for (let start = 0; start < bytes.length; start += chunks.at(-1).length) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    chunks.push(Buffer.from(bytes.subarray(start, start + 1 + ((state >>> 8) % maxSize))))
  }
  return chunks
}
