/**
 * Functions for the decoder that are made at run time: one for each frequent list of keys, and one for each
 * frequent length of text. V8 is quick only at a place in the code that always sees the same key, and at a
 * call with a fixed number of arguments.
 *
 * No received byte becomes source code. The source consists of the fragments in this file and of counters,
 * and keys are passed as values. Where code generation is forbidden, the decoder does without them.
 */

export type Fields = Record<string, unknown>

/** What a shape needs of the decoder. `depth` is that of the values. */
export interface FieldReader {
  /** Whether these bytes come next. If so, it moves behind them. */
  skips(key: PackedKey): boolean
  value(depth: number): unknown
  /** Adds `count` entries with any keys. */
  addFields(fields: Fields, count: number, depth: number): Fields
}

/** The msgpack of a key, in little-endian words. The last one is filled up with zeros. */
export interface PackedKey {
  readonly sizeBytes: number
  readonly words: Int32Array
}

export interface Shape {
  readonly count: number
  /** Reads any map of `count` entries, and is quick as long as they have the expected keys. */
  readonly read: (reader: FieldReader, depth: number) => Fields
}

/** Undefined when the bytes are not ASCII. */
type TextMaker = (view: DataView, start: number, size: number) => string | undefined

export const SHAPE_SLOT_BITS = 10
/** Peers choose the keys, so the work and the memory for shapes have an end. Further ones are only slower. */
const MAX_SHAPES = 256
/** With more keys, V8 makes a hash table of the object. */
const MAX_SHAPE_KEYS = 16
const MAX_KEY_BYTES = 31
/** One in so many maps of a slot is a sample. Two equal samples in a row become a shape. */
const SAMPLE_EVERY = 256
/** The counts begin anew after so many maps, because V8 would never optimize the function of a rare shape. */
const ROUND_MAPS = 8192
const COMPILE_AFTER_TEXTS = 2000
/** From this size on, a call of Node.js makes a text faster. */
export const LONG_TEXT_BYTES = 48

/** By a hash of the beginning of the map. */
export const shapes: (Shape | undefined)[] = Array.from({ length: 2 ** SHAPE_SLOT_BITS })
const samples = shapes.map(() => '')
const mapCounts = new Uint16Array(shapes.length)
let roundMaps = 0
let shapeCount = 0

/** By the size of the text. */
export const textMakers: (TextMaker | undefined)[] = Array.from({ length: LONG_TEXT_BYTES })
const textCounts = new Uint16Array(LONG_TEXT_BYTES)
let isForbidden = false

/**
 * Whether `key` is an array index far above the `count` of its map. V8 would allocate a list of 1.5 times the
 * index for it, 6 kB for "503", where a hash table is much smaller.
 */
export function isSparseIndex(key: string, count: number): boolean {
  let index = 0
  for (let at = 0; at < key.length; at += 1) {
    const digit = key.charCodeAt(at) - 0x30
    if (digit > 9 || digit < 0) return false
    index = 10 * index + digit
  }
  return index > 4 * count + 8 && index < 2 ** 32
}

/** Notes a map whose slot has no shape. */
export function noteFields(slot: number, fields: Fields, count: number): void {
  if (count > MAX_SHAPE_KEYS || shapeCount === MAX_SHAPES || isForbidden) return
  roundMaps = (roundMaps + 1) % ROUND_MAPS
  if (roundMaps === 0) mapCounts.fill(0)
  mapCounts[slot] = (mapCounts[slot] as number) + 1
  if (mapCounts[slot] % SAMPLE_EVERY !== 0) return
  const names = Object.keys(fields)
  if (names.length !== count || names.some((name) => Buffer.byteLength(name) > MAX_KEY_BYTES)) return
  if (names.some((name) => isSparseIndex(name, count))) return
  const sample = names.join()
  if (sample === samples[slot]) shapes[slot] = shapeOf(names)
  samples[slot] = sample
}

/** Notes a short text whose size has no maker. */
export function noteText(size: number): void {
  textCounts[size] = (textCounts[size] as number) + 1
  if (textCounts[size] !== COMPILE_AFTER_TEXTS) return
  const codes = Array.from({ length: size }, (_, index) => `c${index}`)
  const reads = codes.map((code, index) => `const ${code} = view.getUint8(start + ${index});`).join('')
  const source = `${reads} if ((${[0, ...codes].join('|')}) < 0x80) return String.fromCharCode(${codes})`
  textMakers[size] = compile(['view', 'start', 'size'], source)
}

function shapeOf(names: readonly string[]): Shape | undefined {
  const count = names.length
  const steps = names.map(
    (_, index) => `if (!reader.skips(key${index})) return reader.addFields(fields, ${count - index}, depth);
      fields[name${index}] = reader.value(depth);`,
  )
  // Functions with equal sources would share what V8 learns about their keys.
  shapeCount += 1
  const source = `return function shape${shapeCount}(reader, depth) {
    const fields = {}; ${steps.join('')} return fields }`
  const parameters = names.flatMap((_, index) => [`name${index}`, `key${index}`])
  const make = compile<(...values: unknown[]) => Shape['read']>(parameters, source)
  return make && { count, read: make(...names.flatMap((name) => [name, packedKeyOf(name)])) }
}

function packedKeyOf(name: string): PackedKey {
  const bytes = Buffer.alloc(1 + MAX_KEY_BYTES)
  const size = bytes.write(name, 1)
  bytes[0] = 0xa0 + size
  const words = Int32Array.from({ length: (size >> 2) + 1 }, (_, index) => bytes.readInt32LE(4 * index))
  return { sizeBytes: 1 + size, words }
}

function compile<F>(parameters: readonly string[], source: string): F | undefined {
  if (isForbidden) return undefined
  try {
    return new Function(...parameters, `'use strict'; ${source}`) as F
  } catch {
    isForbidden = true
    return undefined
  }
}
