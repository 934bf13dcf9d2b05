/**
 * What the writer writes, the reader reads: numbers, strings and verbs. The reader never looks beyond its
 * end.
 */

import test from 'ava'
import fc from 'fast-check'
import { truncate } from '../../../src/core/wire/fields.ts'
import { ByteReader } from '../../../src/core/wire/reader.ts'
import { ByteWriter } from '../../../src/core/wire/writer.ts'
import { whole } from './arbitraries.ts'

const writer = new ByteWriter(10_000)

function readerOf(...texts: readonly string[]): ByteReader {
  writer.position = 0
  for (const text of texts) writer.text(text, 1000)
  return new ByteReader(writer.take(), 0)
}

test('B10: integers from 0 to 2^53 - 1 round-trip through ByteWriter and ByteReader', (t) => {
  fc.assert(
    fc.property(whole, (value) => {
      writer.position = 0
      writer.number(value)
      const bytes = writer.take()
      t.is(bytes.readBigUInt64BE(), BigInt(value))
      t.is(new ByteReader(bytes, 0).number(), value)
    }),
    { seed: 3, numRuns: 2000 },
  )
})

test('B12: strings round-trip through ByteReader.text and the caching knownText, also when repeated', (t) => {
  const verbs = ['greet', 'a', 'grüße', 'ÿ', '日本', '\u{1f600}', '\ufeffx', 'v'.repeat(200), '']
  for (let round = 0; round < 2; round += 1) {
    for (const verb of verbs) {
      const reader = readerOf(verb, verb, 'next')
      t.deepEqual([reader.knownText(255), reader.text(255), reader.text(255)], [verb, verb, 'next'])
      t.is(reader.fault, '')
    }
  }
})

test('B12: ByteReader.knownText stays correct with more verbs than its cache holds', (t) => {
  const verbs = Array.from({ length: 3_000 }, (_, index) => `verb-${index}`)
  for (let round = 0; round < 2; round += 1) {
    for (const verb of verbs) t.is(readerOf(verb).knownText(255), verb)
  }
})

test('ByteReader keeps its first error, and then returns zeros and empty strings', (t) => {
  const reader = new ByteReader(Buffer.from([0, 9, 0x61]), 0)
  t.is(reader.knownText(255), '')
  t.is(reader.number(), 0)
  t.is(reader.text(0), '')
  t.is(reader.fault, 'it ends too early')
})

test('ByteReader never reads past its end offset, even if the buffer has more bytes', (t) => {
  for (const read of ['byte', 'number', 'knownText'] as const) {
    const reader = new ByteReader(Buffer.alloc(20), 0)
    reader.end = read === 'number' ? 7 : read === 'knownText' ? 1 : 0
    reader[read](255)
    t.is(reader.fault, 'it ends too early', read)
  }
})

test('B42: truncate returns the longest prefix that fits the byte limit without splitting a character', (t) => {
  t.is(truncate('a\u{1f600}', 4), 'a')
  t.is(truncate('ü'.repeat(600), 1024), 'ü'.repeat(512))
  fc.assert(
    fc.property(
      fc.string({ unit: 'binary', maxLength: 30 }),
      fc.integer({ min: 1, max: 40 }),
      (text, maxBytes) => {
        // A simple second implementation: whole characters, one after the other, as long as they fit.
        let expected = ''
        for (const character of text) {
          if (Buffer.byteLength(expected + character) > maxBytes) break
          expected += character
        }
        t.is(truncate(text, maxBytes), expected)
      },
    ),
    { seed: 5, numRuns: 2000 },
  )
})
