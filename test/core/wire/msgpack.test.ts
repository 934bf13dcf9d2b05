/**
 * The check of msgpack bytes: what it refuses, by table. What it accepts must never make the decoder throw.
 */

import test from 'ava'
import fc from 'fast-check'
import { unpack } from 'msgpackr/unpack'
import { decodeBody, encodeBody } from '../../../src/core/wire/body.ts'
import { scanMsgpack } from '../../../src/core/wire/msgpack.ts'
import { bytesOf } from './vectors.ts'

const CUT = 'The body ends inside a value'
const TOO_MANY = 'The body has more than 4000000 values'
const EXTENSION = 'The body has an extension other than a timestamp'
const NO_KEY = 'A key of a map is neither a string nor an integer'

const refused: readonly (readonly [string, string, string])[] = [
  ['B54', '', CUT],
  ['B54', '01 02', 'The body has 1 bytes after its value'],
  ['B54', '80 c0 c0', 'The body has 2 bytes after its value'],
  ['B55', '91*33 c0', 'The body is nested deeper than 32 levels'],
  ['B56', 'a2 61', CUT],
  ['B56', 'd9', CUT],
  ['B56', 'da 00', CUT],
  ['B56', 'db ffffffff 61', CUT],
  ['B56', 'dd 0000', CUT],
  ['B56', 'c6 ffffffff 61', CUT],
  ['B56', 'cb 0000', CUT],
  ['B56', 'cc', CUT],
  ['B56', 'd6 ff 0000', CUT],
  ['B56', '93 01 02', CUT],
  ['B56', 'dd ffffffff', TOO_MANY],
  ['B56', 'df ffffffff 00', TOO_MANY],
  ['B56', 'df 80000001 00', TOO_MANY],
  ['B56', '92 91 01', CUT],
  ['B57', 'c1', EXTENSION],
  ['B57', 'd4 72 40', EXTENSION],
  ['B57', 'd4 ff 00', EXTENSION],
  ['B57', 'd5 72 40 00', EXTENSION],
  ['B57', 'd8 01 00*16', EXTENSION],
  ['B57', 'd8 ff 00*16', EXTENSION],
  ['B57', 'c8 0001 ff 00', EXTENSION],
  ['B57', 'd6 70 00000001', EXTENSION],
  ['B57', 'c7 04 42 00000001', EXTENSION],
  ['B57', 'c7 03 ff 000000', EXTENSION],
  ['B58', '81 90 01', NO_KEY],
  ['B58', '81 c0 01', NO_KEY],
  ['B58', '81 c4 01 61 01', NO_KEY],
  ['B58', '82 a161 92 c0 c0 c0 01', NO_KEY],
  ['B58', '92 81 01 80 81 ca 00000000 01', NO_KEY],
]

for (const [clause, hex, fault] of refused) {
  test(`${clause}: scanMsgpack rejects the bytes "${hex}"`, (t) => {
    t.is(faultOfMsgpack(bytesOf(hex)), fault)
  })
}

const faultOfMsgpack = (bytes: Buffer) => scanMsgpack(bytes).fault

test('B54: scanMsgpack accepts valid msgpack forms that encodeBody itself does not produce', (t) => {
  const accepted = [
    'c0',
    'c3',
    '7f',
    'e0',
    'cc 01',
    'cd 0001',
    'ce 00000001',
    'cf 00*8',
    'd0 ff',
    'd1 ffff',
    'd2 ffffffff',
  ]
  const more = [
    'd3 ff*8',
    'ca 3fc00000',
    'cb 00*8',
    'd9 01 61',
    'da 0001 61',
    'db 00000001 61',
    'c4 01 61',
    'c5 0001 61',
  ]
  const most = [
    'c6 00000001 61',
    'dc 0001 c0',
    'dd 00000001 c0',
    'de 0001 a161 c0',
    'df 00000001 01 c0',
    '81 d9 01 61 c0',
  ]
  const dates = ['d6 ff 00000001', 'd7 ff 00*8', 'c7 0c ff 00*12', '91*32 c0', '82 a161 92 01 02 a162 80']
  for (const hex of [...accepted, ...more, ...most, ...dates]) {
    t.is(faultOfMsgpack(bytesOf(hex)), undefined, hex)
    t.notThrows(() => unpack(bytesOf(hex)), hex)
  }
})

test('B59: a body has at most 4 million values; keys do not count', (t) => {
  const array = (items: number, item: string): Buffer => {
    const head = Buffer.from([0xdd, 0, 0, 0, 0])
    head.writeUInt32BE(items, 1)
    return Buffer.concat([head, Buffer.alloc(items * (item.length / 2), item, 'hex')])
  }
  const tooMany = 'The body has more than 4000000 values'
  t.is(faultOfMsgpack(array(3_999_999, 'c0')), undefined)
  t.is(faultOfMsgpack(array(4_000_000, 'c0')), tooMany)
  t.is(faultOfMsgpack(array(1_999_999, '810101')), undefined)
  t.is(faultOfMsgpack(array(2_000_000, '810101')), tooMany)
})

test('B54: unpack never throws on bytes that scanMsgpack accepts', (t) => {
  let passed = 0
  const token = fc.oneof(
    fc.nat(255),
    fc.constantFrom(0x81, 0x82, 0x91, 0x92, 0xa1, 0xc0, 0xc4, 0xd6, 0xd9, 0xdc, 0xde, 0, 1, 0xff),
  )
  fc.assert(
    fc.property(fc.array(token, { minLength: 1, maxLength: 24 }), (tokens) => {
      const bytes = Buffer.from(tokens)
      if (faultOfMsgpack(bytes) !== undefined) return
      passed += 1
      t.notThrows(() => unpack(Buffer.from(bytes)))
    }),
    { seed: 8, numRuns: 30_000 },
  )
  t.true(passed > 500, `${passed} passed`)
})

test('B54: scanMsgpack rejects every truncated body, and each corruption that it accepts can be decoded', (t) => {
  const value = {
    id: 17,
    name: 'alpha',
    tags: ['a', 'b'],
    at: new Date(1_234_567),
    raw: Buffer.from('xy'),
    big: 2n ** 60n,
  }
  const bytes = Buffer.from(encodeBody(value).bytes)
  t.is(faultOfMsgpack(bytes), undefined)
  for (let length = 0; length < bytes.length; length += 1)
    t.not(faultOfMsgpack(bytes.subarray(0, length)), undefined)
  let passed = 0
  for (let at = 0; at < bytes.length; at += 1) {
    for (let byte = 0; byte < 256; byte += 1) {
      const corrupted = Buffer.from(bytes)
      corrupted[at] = byte
      if (faultOfMsgpack(corrupted) !== undefined) continue
      passed += 1
      unpack(corrupted)
    }
  }
  t.true(passed > bytes.length)
})

test('B57: a timestamp beyond the range of Date is decoded as an invalid Date, without affecting other values', (t) => {
  const bytes = bytesOf('92 c7 0c ff 3b8b87c0 ffff2dffffffffff 07')
  const [date, other] = decodeBody({ type: 'msgpack', bytes }).value
  t.deepEqual([date instanceof Date, date.getTime(), other], [true, Number.NaN, 7])
})
