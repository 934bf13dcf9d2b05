/**
 * Codecs for message fields. A codec writes one value and reads it back. The table in kinds.ts assigns a
 * codec to each field.
 */

import { assert } from '../../base/assert.ts'
import type { Ranges } from '../../base/sequence-set.ts'
import { MAX_ACK_RANGES, MAX_NAME_BYTES } from './limits.ts'
import { isName } from './names.ts'
import type { ByteReader } from './reader.ts'
import type { ByteWriter } from './writer.ts'

/** Writes and reads one value. Reading never throws: it calls `reader.fail`. */
export interface Codec<T, Read extends T = T> {
  readonly write: (writer: ByteWriter, value: T) => void
  readonly read: (reader: ByteReader) => Read
  /** Returns an upper bound on a message's size. Defined where that is faster than encoding it. */
  readonly sizeOf?: (value: T) => number
}

/** A codec for each field of `T`, in wire order. New fields must be optional and come last. */
export type Fields<T> = { readonly [Name in Exclude<keyof T, 'kind'>]: Codec<T[Name]> }

/** An integer from `min` to `max`, inclusive. */
export function integer<T extends number = number>(min = 0, max = Number.MAX_SAFE_INTEGER): Codec<T> {
  return {
    write(writer, value) {
      assert(value >= min && value <= max, 'a number is in its range')
      writer.number(value)
    },
    read(reader) {
      const value = reader.number()
      if (value < min || value > max) reader.fail(`is not between ${min} and ${max}`)
      return value as T
    },
  }
}

/**
 * One of `values`, encoded as its index in one byte, so new values must be appended. An index that only a
 * newer peer knows is read as `unknown`, or is an error if `unknown` is not given.
 */
export function oneOf<T>(values: readonly T[], unknown?: T): Codec<T> {
  return {
    write: (writer, value) => writer.byte(values.indexOf(value)),
    read(reader) {
      const value = values[reader.byte()] ?? unknown
      if (value === undefined) reader.fail('is unknown')
      return value as T
    },
  }
}

export const flag: Codec<boolean> = oneOf([false, true])

/** A human-readable string. Longer strings are truncated at a character boundary. */
export function text(maxBytes: number): Codec<string> {
  return {
    write: (writer, value) => writer.text(truncate(value, maxBytes), maxBytes),
    read: (reader) => reader.text(maxBytes),
  }
}

function nameCodec(isValid: (value: string) => boolean): Codec<string> {
  return {
    write(writer, value) {
      assert(isValid(value), 'a name obeys the rule of names.ts')
      writer.text(value, MAX_NAME_BYTES)
    },
    read(reader) {
      const value = reader.text(MAX_NAME_BYTES)
      if (!isValid(value)) reader.fail('is not a valid name')
      return value
    },
  }
}

/** The name of a node, a client or a network. */
export const name: Codec<string> = nameCodec(isName)
export const nameOrEmpty: Codec<string> = nameCodec((value) => value === '' || isName(value))

/** Long-lived bytes. They are copied on read, so that they do not pin the whole frame in memory. */
export function bytes(maxBytes: number, minBytes = 0): Codec<Uint8Array> {
  return {
    write(writer, value) {
      assert(value.length >= minBytes, 'bytes are as many as they must be')
      writer.bytes(value, maxBytes)
    },
    read(reader) {
      const value = new Uint8Array(reader.bytes(maxBytes))
      if (value.length < minBytes) reader.fail(`has fewer than ${minBytes} bytes`)
      return value
    },
  }
}

/** A value that may be missing, preceded by a presence flag. */
export function optional<T>(codec: Codec<T>): Codec<T | undefined> {
  return {
    write(writer, value) {
      writer.byte(value === undefined ? 0 : 1)
      if (value !== undefined) codec.write(writer, value)
    },
    read: (reader) => (reader.position < reader.end && flag.read(reader) ? codec.read(reader) : undefined),
  }
}

/** Like `optional`, for the last field: if the value is missing, the flag is omitted too (B16). */
export function trailing<T>(codec: Codec<T>): Codec<T | undefined> {
  const { read, write } = optional(codec)
  return {
    write: (writer, value) => value === undefined || write(writer, value),
    read: (reader) => (reader.buffer[reader.position] === 1 ? read(reader) : undefined),
  }
}

/** A value that defaults to `absent` if it is undefined or the message ends before it. */
export function orElse<T>(codec: Codec<T>, absent: T): Codec<T | undefined, T> {
  return {
    write: (writer, value) => codec.write(writer, value ?? absent),
    read: (reader) => (reader.position < reader.end ? codec.read(reader) : absent),
  }
}

export function list<T>(codec: Codec<T>, maxItems: number): Codec<readonly T[]> {
  const count = integer(0, maxItems)
  return {
    write(writer, items) {
      count.write(writer, items.length)
      for (const item of items) codec.write(writer, item)
    },
    read(reader) {
      const items: T[] = []
      for (let left = count.read(reader); left > 0 && reader.fault === ''; left -= 1)
        items.push(codec.read(reader))
      return items
    },
  }
}

/** An object with these fields. For a message, pass `kind`, which is added to the decoded object. */
export function record<T extends object>(fields: Fields<T>, kind?: string): Codec<T> {
  const entries = Object.entries(fields) as [string, Codec<unknown>][]
  return {
    write(writer, value) {
      for (const [field, codec] of entries) codec.write(writer, (value as Record<string, unknown>)[field])
    },
    read(reader) {
      const value: Record<string, unknown> = kind === undefined ? {} : { kind }
      for (const [field, codec] of entries) {
        reader.field = field
        value[field] = codec.read(reader)
      }
      return value as T
    },
  }
}

/** Inclusive ranges of sequence numbers, ascending and disjoint. */
export const ranges: Codec<Ranges> = {
  write(writer, value) {
    assert(value.length <= MAX_ACK_RANGES, 'a list has at most 64 ranges')
    writer.byte(value.length)
    let previousLast = 0
    for (const { first, last } of value) {
      assert(first > previousLast && last >= first, 'ranges are ascending and disjoint')
      writer.number(first)
      writer.number(last)
      previousLast = last
    }
  },
  read(reader) {
    const count = reader.byte()
    if (count > MAX_ACK_RANGES) reader.fail(`has ${count} ranges, at most ${MAX_ACK_RANGES} are allowed`)
    const value: { first: number; last: number }[] = []
    let previousLast = 0
    while (value.length < count && reader.fault === '') {
      const first = reader.number()
      const last = reader.number()
      if (first <= previousLast || last < first) reader.fail('has ranges that are not ascending and disjoint')
      value.push({ first, last })
      previousLast = last
    }
    return value
  },
}

/** Truncates `value` to at most `maxBytes` of UTF-8, at a character boundary. The result is well-formed. */
export function truncate(value: string, maxBytes: number): string {
  if (value.length * 3 <= maxBytes || Buffer.byteLength(value) <= maxBytes) return value.toWellFormed()
  // Each character takes at least one byte. If slice() splits a surrogate pair, the remaining half needs
  // three bytes, so it does not fit and write() omits it.
  const prefix = value.slice(0, maxBytes)
  const cut = Buffer.allocUnsafe(maxBytes)
  return cut.toString('utf8', 0, cut.write(prefix))
}
