/**
 * Validates plain data and encodes it as msgpack in one pass. The output is identical to msgpackr's.
 *
 * This is a fast path for typical bodies. It bails out on anything else, such as a class instance or a value
 * that cannot be sent. BodyNormalizer then converts the value or reports the error.
 */

import { isBytes, isPlain } from '../../base/realm.ts'
import { isWellFormed } from './body-check.ts'
import { DEFAULT_MAX_BODY_BYTES, MAX_BODY_DEPTH, MAX_BODY_VALUES } from './limits.ts'

/**
 * Many bodies share one buffer. A buffer that grew beyond MAX_BUFFER_BYTES is not reused, so that a small,
 * long-lived body, such as a cached reply, does not pin a large buffer.
 */
const NEW_BUFFER_BYTES = 8 * 1024
const MAX_BUFFER_BYTES = 64 * 1024
/** A growing buffer jumps straight to the size of the last large body, up to this limit. */
const MAX_PREALLOC_BYTES = 1024 * 1024
/** For strings of at least this length, a native call encodes faster than a JavaScript loop. */
const LONG_STRING = 64
/** Size of the largest encoded number or type header. */
const MAX_HEADER_BYTES = 9
/** Objects are checked for cycles from this depth on, so that typical bodies do not pay for it. */
const CYCLE_DEPTH = 4

/** Cache of encoded map keys. Keys repeat, and copying their bytes is faster than encoding them again. */
const KEY_SLOTS = 512
const KEY_SLOT_WORDS = 8
const keys = Array.from({ length: KEY_SLOTS }, () => '')
const keyWords = new Int32Array(KEY_SLOTS * KEY_SLOT_WORDS)

/** Encodes bodies one at a time into a shared buffer. */
export class PlainPacker {
  readonly #packLeaf: (value: object | bigint) => Uint8Array | undefined
  #bytes = Buffer.allocUnsafeSlow(0)
  #view = new DataView(this.#bytes.buffer)
  /** Offset of the current body. Absolute offsets become invalid when the buffer is replaced. */
  #start = 0
  #position = 0
  #values = 0
  #maxBytes = 0
  #lastLargeBytes = 0
  #isBusy = false
  /** The open objects from CYCLE_DEPTH on. */
  readonly #parents: object[] = []

  /** `packLeaf` encodes bigints and non-plain objects, or returns undefined if it cannot. */
  constructor(packLeaf: (value: object | bigint) => Uint8Array | undefined) {
    this.#packLeaf = packLeaf
  }

  /** Returns the msgpack of `value`, or undefined if it is not plain data within the limits. */
  pack(value: unknown, maxBytes = DEFAULT_MAX_BODY_BYTES): Buffer | undefined {
    // Reentrant call: a getter in the value being encoded may itself send a message.
    if (this.#isBusy) return undefined
    this.#isBusy = true
    this.#values = 1
    this.#maxBytes = maxBytes
    try {
      if (!this.#value(value, 0)) return undefined
      const size = this.#position - this.#start
      // If the preallocated buffer is far too large, copy the body out so that it does not pin the buffer.
      if (this.#bytes.length > Math.max(MAX_BUFFER_BYTES, 4 * size)) {
        this.#lastLargeBytes = 0
        this.#moveTo(size)
      }
      return this.#bytes.subarray(this.#start, this.#position)
    } finally {
      this.#isBusy = false
      if (this.#parents.length > 0) this.#parents.length = 0
      if (this.#bytes.length > MAX_BUFFER_BYTES) {
        this.#lastLargeBytes = Math.min(this.#position - this.#start, MAX_PREALLOC_BYTES)
        this.#start = this.#position
        this.#moveTo(NEW_BUFFER_BYTES)
      }
      this.#start = this.#position
    }
  }

  #value(value: unknown, depth: number): boolean {
    if (typeof value === 'string') return this.#string(value)
    this.#reserve(MAX_HEADER_BYTES)
    if (typeof value === 'number') this.#number(value)
    else if (typeof value === 'boolean') this.#bytes[this.#position++] = value ? 0xc3 : 0xc2
    else if (value === null) this.#bytes[this.#position++] = 0xc0
    else if (typeof value === 'object') return depth < MAX_BODY_DEPTH && this.#object(value, depth + 1)
    else return typeof value === 'bigint' && this.#leaf(value)
    return true
  }

  #object(value: object, depth: number): boolean {
    if (Array.isArray(value)) return this.#items(value, depth)
    if (!isPlain(value)) return this.#leaf(value)
    const fields = value as Record<string, unknown>
    if (typeof fields.toJSON === 'function') return false
    if (depth < CYCLE_DEPTH) return this.#fields(fields, depth)
    // Each round through a cycle would hold another list of a large object's keys.
    if (this.#parents.includes(fields)) return false
    this.#parents.push(fields)
    const isPacked = this.#fields(fields, depth)
    this.#parents.pop()
    return isPacked
  }

  #items(items: readonly unknown[], depth: number): boolean {
    const { length } = items
    this.#values += length
    if (this.#values > MAX_BODY_VALUES) return false
    if (length < 16) this.#bytes[this.#position++] = 0x90 | length
    else this.#wideHeader(0xdc, length)
    for (let index = 0; index < length; index += 1) if (!this.#value(items[index], depth)) return false
    return true
  }

  #fields(fields: Record<string, unknown>, depth: number): boolean {
    const offset = this.#position++ - this.#start
    let count = 0
    // With for...in, V8 reads the properties without a lookup by name.
    for (const key in fields) {
      // biome-ignore lint/suspicious/noPrototypeBuiltins: V8 removes the call only in this form.
      if (!Object.prototype.hasOwnProperty.call(fields, key)) continue
      const item = fields[key]
      if (item === undefined) continue
      if (key === '__proto__' || !this.#key(key) || !this.#value(item, depth)) return false
      count += 1
    }
    if (count < 16) this.#bytes[this.#start + offset] = 0x80 | count
    else this.#widenMap(offset, count)
    this.#values += count
    return this.#values <= MAX_BODY_VALUES
  }

  /** Enlarges a map's one-byte header. The count is known only afterward, and rarely exceeds 15. */
  #widenMap(offset: number, count: number): void {
    const extraBytes = count < 0x10000 ? 2 : 4
    this.#reserve(extraBytes)
    const headerAt = this.#start + offset
    const end = this.#position
    this.#bytes.copyWithin(headerAt + 1 + extraBytes, headerAt + 1, end)
    this.#position = headerAt
    this.#wideHeader(0xde, count)
    this.#position = end + extraBytes
  }

  #key(key: string): boolean {
    const { length } = key
    if (length === 0 || length >= 4 * KEY_SLOT_WORDS) return this.#string(key)
    const slot = ((key.charCodeAt(0) * 31 + key.charCodeAt(length - 1)) * 31 + length) & (KEY_SLOTS - 1)
    if (keys[slot] !== key) return this.#newKey(key, slot)
    this.#reserve(4 * KEY_SLOT_WORDS)
    const view = this.#view
    const start = this.#position
    for (let at = 0, word = slot * KEY_SLOT_WORDS; at <= length; at += 4, word += 1)
      view.setInt32(start + at, keyWords[word] as number, true)
    this.#position = start + 1 + length
    return true
  }

  #newKey(key: string, slot: number): boolean {
    const offset = this.#position - this.#start
    if (!this.#string(key)) return false
    const start = this.#start + offset
    const isAscii = this.#position === start + 1 + key.length
    if (!isAscii) return true
    keys[slot] = key
    for (let at = 0, word = slot * KEY_SLOT_WORDS; at <= key.length; at += 4, word += 1)
      keyWords[word] = this.#view.getInt32(start + at, true)
    return true
  }

  #string(text: string): boolean {
    const { length } = text
    if (length >= LONG_STRING) return this.#utf8String(text)
    this.#reserve(LONG_STRING + 2)
    const bytes = this.#bytes
    let at = this.#position
    if (length < 32) bytes[at++] = 0xa0 | length
    else {
      bytes[at++] = 0xd9
      bytes[at++] = length
    }
    let bits = 0
    for (let index = 0; index < length; index += 1) {
      const code = text.charCodeAt(index)
      bits |= code
      bytes[at + index] = code
    }
    if (bits >= 0x80) return this.#utf8String(text)
    this.#position = at + length
    return true
  }

  #utf8String(text: string): boolean {
    if (!isWellFormed(text)) return false
    const size = Buffer.byteLength(text)
    if (this.#isHuge(size)) return false
    this.#reserve(MAX_HEADER_BYTES + size)
    if (size < 32) this.#bytes[this.#position++] = 0xa0 | size
    else if (size < 0x100) this.#byteHeader(0xd9, size)
    else this.#wideHeader(0xda, size)
    this.#position += this.#bytes.write(text, this.#position)
    return true
  }

  #number(value: number): void {
    if (value >>> 0 === value) {
      if (value < 0x80) this.#bytes[this.#position++] = value
      else if (value < 0x100) this.#byteHeader(0xcc, value)
      else this.#wideHeader(0xcd, value)
    } else if (value >> 0 === value) {
      if (value >= -0x20) this.#bytes[this.#position++] = value
      else if (value >= -0x80) this.#byteHeader(0xd0, value)
      else this.#wideHeader(0xd1, value)
    } else {
      this.#bytes[this.#position] = 0xcb
      this.#view.setFloat64(this.#position + 1, value)
      this.#position += 9
    }
  }

  #leaf(value: object | bigint): boolean {
    const isBinary = isBytes(value)
    const bytes = isBinary ? value : this.#packLeaf(value)
    if (bytes === undefined || this.#isHuge(bytes.length)) return false
    this.#reserve(MAX_HEADER_BYTES + bytes.length)
    if (isBinary && bytes.length < 0x100) this.#byteHeader(0xc4, bytes.length)
    else if (isBinary) this.#wideHeader(0xc5, bytes.length)
    this.#bytes.set(bytes, this.#position)
    this.#position += bytes.length
    return true
  }

  #byteHeader(first: number, number: number): void {
    this.#bytes[this.#position++] = first
    this.#bytes[this.#position++] = number
  }

  /** Writes a type byte and a 16- or 32-bit number. The 32-bit type byte is always `first + 1`. */
  #wideHeader(first: number, number: number): void {
    const isShort = number < 0x10000 && number >= -0x8000
    this.#bytes[this.#position] = isShort ? first : first + 1
    if (isShort) this.#view.setUint16(this.#position + 1, number)
    else this.#view.setUint32(this.#position + 1, number)
    this.#position += isShort ? 3 : 5
  }

  /** A huge body takes the slow path, which measures it before it allocates anything. */
  #isHuge(size: number): boolean {
    return this.#position - this.#start + size > this.#maxBytes
  }

  #reserve(size: number): void {
    if (this.#position + size > this.#bytes.length) this.#grow(size)
  }

  #grow(size: number): void {
    const used = this.#position - this.#start
    const needed = used * 2 + size + LONG_STRING
    if (needed <= NEW_BUFFER_BYTES) this.#moveTo(NEW_BUFFER_BYTES)
    else this.#moveTo(Math.max(needed, this.#lastLargeBytes + 2 * LONG_STRING))
  }

  /** Moves the current body to a new buffer. Earlier bodies still reference the old one. */
  #moveTo(size: number): void {
    const bytes = Buffer.allocUnsafeSlow(size)
    this.#position = this.#bytes.copy(bytes, 0, this.#start, this.#position)
    this.#start = 0
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, size)
  }
}
