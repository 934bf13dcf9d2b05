/** The spellings of a time. */

import test from 'ava'
import fc from 'fast-check'
import { readTime } from '../../src/base/text.ts'

const ZONES = Object.entries({ Z: 0, z: 0, UTC: 0, utc: 0, '+02': 120, '+0545': 345, '-03:30': -210 })

test('readTime parses each ISO 8601 variant with a time zone, and rejects it without one', (t) => {
  const spelling = fc.record({
    minute: fc.integer({ min: 0, max: 100_000_000 }),
    middle: fc.constantFrom('T', 't', ' '),
    seconds: fc.constantFrom(['', 0], [':07', 7000], [':07.5', 7500], [':07.123456', 7123]),
    gap: fc.constantFrom('', ' '),
    zone: fc.constantFrom(...ZONES),
  })
  const property = fc.property(spelling, ({ minute, middle, seconds, gap, zone }) => {
    const local =
      new Date((minute + zone[1]) * 60_000).toJSON().slice(0, 16).replace('T', middle) + seconds[0]
    return readTime(local + gap + zone[0])?.getTime() === minute * 60_000 + seconds[1] && !readTime(local)
  })
  t.notThrows(() => fc.assert(property, { seed: 1, numRuns: 500 }))
})

test('readTime rejects impossible dates and ambiguous time zones', (t) => {
  for (const end of ['02-30 12:00Z', '13-01 12:00Z', '05-04 25:00Z', '05-04 12:00+0260', '05-04 12:00 BST'])
    t.is(readTime(`2031-${end}`), undefined, end)
  t.is(readTime('2031-05-04T12:00 02:00'), undefined)
})

test('readTime parses the date formats of HTTP, JavaScript, Go and Java', (t) => {
  for (const text of [
    'Sun, 04 May 2031 10:00:00 GMT',
    '4 May 2031 12:00 +0200',
    'Sun May 04 2031 12:00:00 GMT+0200 (Central European Summer Time)',
    '2031-05-04 12:00:00 +0200 CEST',
    '2031-05-04T12:00:00+02:00[Europe/Berlin]',
    '2031-05-04 12:00 GMT+2',
  ])
    t.is(readTime(text)?.toJSON(), '2031-05-04T10:00:00.000Z', text)
  for (const text of [
    '30 Feb 2031 10:00 GMT',
    '4 Mai 2031 10:00 GMT',
    '2031-05-04 12:00 BST',
    '4 May 2031 10:00',
  ])
    t.is(readTime(text), undefined, text)
})
