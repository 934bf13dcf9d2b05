/**
 * Makes the value of msgpack that `scanMsgpack` has accepted. It checks nothing itself.
 *
 * Most of the time of decoding goes into short texts and keys. So this file makes those, and the containers
 * around them, and leaves timestamps and 64-bit integers to msgpackr.
 */

/** Decodes the value between two positions. */
type UnpackLeaf = (bytes: Buffer, start: number, end: number) => unknown

/** From this size on, a call of Node.js makes a text faster than a loop. */
const LONG_TEXT_BYTES = 48
/** For each length, a list for the characters of a text. So a text is made in one step, without garbage. */
const CODES = Array.from({ length: LONG_TEXT_BYTES }, (_, length) => Array.from({ length }, () => 0))

/** Keys come again and again, and V8 is much faster with a text that it has seen as a key before. */
const KEY_SLOTS = 1024
const KEY_SLOT_BYTES = 32
const keys = Array.from({ length: KEY_SLOTS }, () => '')
/** The msgpack of each of `keys`. */
const keyBytes = new Uint8Array(KEY_SLOTS * KEY_SLOT_BYTES)

const floatBytes = new Uint8Array(8)
const floatView = new DataView(floatBytes.buffer)

/** Binary values are views of `bytes`. Texts are copies, so they keep no body in memory. */
export function unpackChecked(bytes: Buffer, unpackLeaf: UnpackLeaf): unknown {
  return new Unpacking(bytes, unpackLeaf).value()
}

class Unpacking {
  readonly #bytes: Buffer
  readonly #unpackLeaf: UnpackLeaf
  #position = 0

  constructor(bytes: Buffer, unpackLeaf: UnpackLeaf) {
    this.#bytes = bytes
    this.#unpackLeaf = unpackLeaf
  }

  value(): unknown {
    const first = this.#bytes[this.#position++] as number
    if (first < 0x80) return first
    if (first < 0x90) return this.#fields(first - 0x80)
    if (first < 0xa0) return this.#items(first - 0x90)
    if (first < 0xc0) return this.#text(first - 0xa0)
    if (first >= 0xe0) return first - 0x100
    if (first <= 0xc3) return first === 0xc0 ? null : first === 0xc3
    if (first === 0xcb) return this.#float()
    if (first >= 0xcc && first <= 0xce) return this.#unsigned(1 << (first - 0xcc))
    return this.#rarer(first)
  }

  #rarer(first: number): unknown {
    if (first >= 0xde) return this.#fields(this.#unsigned(2 << (first - 0xde)))
    if (first >= 0xdc) return this.#items(this.#unsigned(2 << (first - 0xdc)))
    if (first >= 0xd9) return this.#text(this.#unsigned(1 << (first - 0xd9)))
    if (first >= 0xd0 && first <= 0xd2) {
      const size = 1 << (first - 0xd0)
      return (this.#unsigned(size) << (32 - size * 8)) >> (32 - size * 8)
    }
    if (first <= 0xc6) {
      const size = this.#unsigned(1 << (first - 0xc4))
      this.#position += size
      return this.#bytes.subarray(this.#position - size, this.#position)
    }
    const start = this.#position - 1
    const size = this.#leafSize(first)
    this.#position += size
    return this.#unpackLeaf(this.#bytes, start, this.#position)
  }

  /** The rest of a timestamp, whose type takes one byte, of a float 32 or of a 64-bit integer. */
  #leafSize(first: number): number {
    if (first <= 0xc9) return this.#unsigned(1 << (first - 0xc7)) + 1
    if (first >= 0xd4) return (1 << (first - 0xd4)) + 1
    return first === 0xca ? 4 : 8
  }

  #items(count: number): unknown[] {
    const items = new Array<unknown>(count)
    for (let index = 0; index < count; index += 1) items[index] = this.value()
    return items
  }

  #fields(count: number): Record<string, unknown> {
    const fields: Record<string, unknown> = {}
    for (let left = count; left > 0; left -= 1) fields[this.#key()] = this.value()
    return fields
  }

  #key(): string {
    const bytes = this.#bytes
    const start = this.#position
    const size = (bytes[start] as number) - 0xa0
    if (size < 1 || size >= KEY_SLOT_BYTES) return this.#newKey()
    const ends = (bytes[start + 1] as number) * 31 + (bytes[start + size] as number)
    const slot = ((ends * 31 + (bytes[start + ((size + 1) >> 1)] as number)) * 31 + size) & (KEY_SLOTS - 1)
    const known = slot * KEY_SLOT_BYTES
    let same = 0
    while (same <= size && bytes[start + same] === keyBytes[known + same]) same += 1
    if (same > size) this.#position += same
    else {
      keys[slot] = this.#newKey()
      for (; same <= size; same += 1) keyBytes[known + same] = bytes[start + same] as number
    }
    return keys[slot] as string
  }

  /** Renames the same key as msgpackr (B58). */
  #newKey(): string {
    const key = `${this.value()}`
    return key === '__proto__' ? '__proto_' : key
  }

  #text(size: number): string {
    const bytes = this.#bytes
    const start = this.#position
    this.#position += size
    if (size < LONG_TEXT_BYTES) {
      const codes = CODES[size] as number[]
      let bits = 0
      for (let index = 0; index < size; index += 1) {
        const code = bytes[start + index] as number
        bits |= code
        codes[index] = code
      }
      if (bits < 0x80) return String.fromCharCode.apply(null, codes)
    }
    return bytes.toString('utf8', start, start + size)
  }

  #unsigned(size: number): number {
    let number = 0
    for (let left = size; left > 0; left -= 1)
      number = (number << 8) | (this.#bytes[this.#position++] as number)
    return number >>> 0
  }

  /** A DataView of each body would cost more than these copies. */
  #float(): number {
    for (let index = 0; index < 8; index += 1)
      floatBytes[index] = this.#bytes[this.#position + index] as number
    this.#position += 8
    return floatView.getFloat64(0)
  }
}
