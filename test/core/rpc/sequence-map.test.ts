/** The map of rising numbers against a plain Map, with numbers that come and leave in any order. */

import test from 'ava'
import fc from 'fast-check'
import { SequenceMap } from '../../../src/core/rpc/sequence-map.ts'

const key = fc.oneof(fc.nat(100), fc.constantFrom(2 ** 31, 2 ** 32 + 3, 2 ** 53 - 1))
const step = fc.record({ isTaken: fc.boolean(), key })

test('SequenceMap behaves like a Map for random set, get and take operations', (t) => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const map = new SequenceMap<string>()
      const twin = new Map<number, string>()
      for (const [index, { isTaken, key: at }] of steps.entries()) {
        if (isTaken) {
          if (map.take(at) !== twin.get(at)) return false
          twin.delete(at)
        } else {
          map.set(at, `${index}`)
          twin.set(at, `${index}`)
        }
        if (map.get(at) !== twin.get(at) || map.size !== twin.size) return false
      }
      return JSON.stringify(map.all().sort()) === JSON.stringify([...twin.values()].sort())
    }),
    { seed: 11, numRuns: 500 },
  )
  t.pass()
})

test('SequenceMap lists entries added in ascending order in that order, even after removals', (t) => {
  const map = new SequenceMap<number>()
  for (let at = 1; at <= 1000; at += 1) map.set(at, at)
  for (let at = 1; at <= 1000; at += 1) if (at % 7 !== 0) map.take(at)
  t.deepEqual(map.all().slice(0, 3), [7, 14, 21])
  t.is(map.first(), 7)
  t.is(
    map.first((value) => value > 500),
    504,
  )
  t.is(map.size, 142)
})
