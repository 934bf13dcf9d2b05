/**
 * The set of sequences against a plain set, while holes are few, and its bounds when they are many.
 */

import test from 'ava'
import fc from 'fast-check'
import { MAX_HOLES, mayHave, SequenceSet } from '../../src/base/sequence-set.ts'

const step = fc.record({
  sequence: fc.integer({ min: 1, max: 60 }),
})

function rangesOf(seen: ReadonlySet<number>): { first: number; last: number }[] {
  const ranges: { first: number; last: number }[] = []
  for (const sequence of [...seen].sort((left, right) => left - right)) {
    const last = ranges.at(-1)
    if (last?.last === sequence - 1) last.last = sequence
    else ranges.push({ first: sequence, last: sequence })
  }
  return ranges
}

test('SequenceSet behaves like a plain Set while few sequence numbers are missing', (t) => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 150 }), (steps) => {
      const set = new SequenceSet()
      const twin = new Set<number>()
      for (const { sequence } of steps) {
        t.is(set.add(sequence), !twin.has(sequence))
        twin.add(sequence)
        for (let probe = 1; probe <= 61; probe += 1) t.is(set.has(probe), twin.has(probe), `${probe}`)
        t.deepEqual(set.report(100), { from: 1, ranges: rangesOf(twin) })
      }
    }),
    { seed: 11, numRuns: 200 },
  )
})

test('SequenceSet.report returns only the newest ranges up to its limit, in ascending order', (t) => {
  const set = new SequenceSet()
  for (const sequence of [1, 3, 5, 7, 9]) set.add(sequence)
  t.deepEqual(set.report(2).ranges, [
    { first: 7, last: 7 },
    { first: 9, last: 9 },
  ])
})

test('after a large jump, SequenceSet treats numbers beyond MAX_HOLES as seen, but does not report them', (t) => {
  const set = new SequenceSet()
  set.add(1)
  set.add(1_000_000_000)
  const oldestHole = 1_000_000_000 - MAX_HOLES
  t.deepEqual([set.has(oldestHole - 1), set.has(oldestHole)], [true, false])
  t.false(set.add(5), 'too late: counts as seen')
  t.true(set.add(999_999_999))
  const [first] = set.report(10).ranges
  t.deepEqual(first, { first: 999_999_999, last: 1_000_000_000 })
})

test('SequenceSet tracks at most MAX_HOLES missing numbers', (t) => {
  const set = new SequenceSet()
  for (let sequence = 2; sequence < 10_000; sequence += 2) set.add(sequence)
  const missing = Array.from({ length: 9_998 }, (_, index) => index + 1).filter((each) => !set.has(each))
  t.is(missing.length, MAX_HOLES)
  t.false(set.add(1))
  t.true(set.add(9_997))
})

test('O10: SequenceSet does not report a missing number as received after dropping it at MAX_HOLES', (t) => {
  const set = new SequenceSet()
  for (let sequence = 2; sequence <= 2 * (MAX_HOLES + 2); sequence += 2) set.add(sequence)
  t.true(set.has(1), 'it counts as seen')
  t.true(set.has(3), 'and so does the next')
  t.false(set.isCertain(3))
  t.true(set.isCertain(4))
  const [first] = set.report(MAX_HOLES + 10).ranges
  t.deepEqual(first, { first: 4, last: 4 })
})

test('a SequenceSet report lists the added numbers, and mayHave assumes all numbers before its start', (t) => {
  const set = new SequenceSet()
  for (const sequence of [2, 3, 5, 7]) set.add(sequence)
  const whole = set.report(4)
  t.deepEqual(
    [1, 2, 3, 4, 5, 6, 7, 8].filter((sequence) => mayHave(whole, sequence)),
    [2, 3, 5, 7],
  )
  const short = set.report(2)
  t.is(short.from, 4)
  t.deepEqual(
    [1, 2, 3, 4, 5, 6, 7, 8].filter((sequence) => mayHave(short, sequence)),
    [1, 2, 3, 5, 7],
    'of older numbers it says nothing',
  )
  t.deepEqual(new SequenceSet().report(2), { from: 1, ranges: [] })
})
