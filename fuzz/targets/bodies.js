/** A msgpack body: the compiled reader against the plain one, the scanner, msgpackr and both encoders. */

import assert from 'node:assert'
import { Unpackr } from 'msgpackr/unpack'
import { decodeBody, encodeAnyValue, encodeBody } from '../../dist/src/core/wire/body.js'
import { scanMsgpack, splitList } from '../../dist/src/core/wire/msgpack.js'
import { LONG_TEXT_BYTES, shapes, textMakers } from '../../dist/src/core/wire/unpack-compiled.js'
import { FILLER, FILLER_BYTES, inflate } from '../input.js'

const msgpackr = new Unpackr({ useRecords: false, mapsAsObjects: true, int64AsType: 'auto' })
const INVALID_DATE = Symbol('invalid date')

const VALUES = [
  // Keys of each size modulo four, because a compiled reader compares them by words.
  ...['a', 'bc', 'def', 'ghij', 'klmnopq'].map((key) => ({ [key]: 1, [key.toUpperCase()]: 'text' })),
  { id: 7, name: 'alpha', tags: ['a', 'grün'], nested: { ok: true, ratio: 0.5, none: null } },
  { 'a key of thirty-one characters.': -1, '': 2 ** 32, 503: -40_000, constructor: 2n ** 63n, small: 5n },
  { a: new Date(0), b: new Date(1_700_000_000_123), c: new Date(-1), bytes: Buffer.alloc(300, 1) },
  ['topic', ...Array.from({ length: LONG_TEXT_BYTES + 1 }, (_, size) => 'x'.repeat(size))],
  ['x'.repeat(300), Object.fromEntries(Array.from({ length: 17 }, (_, index) => [`k${index}`, index]))],
]

export const parser = ['unpack', 'unpack-compiled', 'msgpack'].map((name) => `core/wire/${name}.ts`)
export const maxBytes = 2048

export function seeds() {
  // The decoder scans a body with this many values first.
  const many = Buffer.of(0xdc, FILLER_BYTES >> 8, FILLER_BYTES & 0xff, ...FILLER)
  return [many, ...VALUES.map((value) => Buffer.from(encodeBody(value).bytes))]
}

// Only frequent shapes and string sizes are compiled. Those that the fuzzer makes frequent follow later.
for (const body of VALUES.map((value) => encodeBody(value)))
  for (let count = 0; count < 2000; count += 1) decodeBody(body)
assert(shapes.some(Boolean) && textMakers.some(Boolean), 'the decoder has compiled functions')

export function fuzz(input) {
  const bytes = inflate(input)
  const body = { type: 'msgpack', bytes }
  const decoded = decodeBody(body)
  assert.deepStrictEqual(comparable(decoded), comparable(decodePlainly(body)))
  assert.equal(decoded.error, scanMsgpack(bytes).fault)
  const third = splitList(bytes)?.checkThird()
  if (third !== undefined) assert.equal(typeof third !== 'string', decoded.ok)
  if (!decoded.ok) return
  const { value } = decoded
  if (third !== undefined) checkWithMsgpackr(value[2], third)
  checkWithMsgpackr(value, bytes)
  checkRoundTrip(value)
}

/** An int 64 is always a bigint for us. msgpackr makes it a number if that is exact. */
function checkWithMsgpackr(value, bytes) {
  const isExact = (leaf) => typeof leaf === 'bigint' && leaf >= -(2n ** 53n) && leaf <= 2n ** 53n
  const narrowed = comparable(value, (leaf) => (isExact(leaf) ? Number(leaf) : leaf))
  assert.deepStrictEqual(narrowed, comparable(msgpackr.unpack(bytes)))
}

function checkRoundTrip(value) {
  let encoded
  try {
    encoded = encodeBody(value)
  } catch (error) {
    // A timestamp can lie beyond the range of a Date (B57).
    return assert.match(error.message, /^Cannot encode the body: an invalid Date/)
  }
  // The encoder writes -0 as 0 (B53).
  const sent = comparable(value, (leaf) => (leaf === 0 ? 0 : leaf))
  assert.deepStrictEqual(comparable(decodeBody(encoded).value), sent)
  if (encoded.type === 'msgpack' && !containsNaN(value))
    assert.equal(Buffer.compare(encoded.bytes, encodeAnyValue(value).bytes), 0)
}

/** V8 may drop the payload bits of a NaN at any time, so even one encoder can give it different bytes. */
function containsNaN(value) {
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return Number.isNaN(value)
  return Object.values(value).some(containsNaN)
}

function decodePlainly(body) {
  const saved = [shapes, textMakers].map((table) => table.slice())
  for (const table of [shapes, textMakers]) table.fill(undefined)
  const decoded = decodeBody(body)
  for (const [index, table] of [shapes, textMakers].entries()) table.splice(0, table.length, ...saved[index])
  return decoded
}

/** Replaces invalid dates, which `assert` takes as unequal. `convert` gets the values without parts. */
function comparable(value, convert = (leaf) => leaf) {
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? INVALID_DATE : value
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return convert(value)
  if (Array.isArray(value)) return value.map((item) => comparable(item, convert))
  assert.equal(Object.getPrototypeOf(value), Object.prototype)
  return new Map(Object.entries(value).map(([key, item]) => [key, comparable(item, convert)]))
}
