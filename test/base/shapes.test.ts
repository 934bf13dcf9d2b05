/**
 * The declared messages of features.
 */

import test from 'ava'
import fc from 'fast-check'
import { count, flag, listOf, optional, record, text, tuple } from '../../src/base/shapes.ts'

const Sample = tuple({
  name: text,
  parts: listOf(record({ size: count })),
  isEnd: flag,
  more: optional(count),
})

test('a message of a feature travels as a list, which older and newer versions may end elsewhere', (t) => {
  const message = { name: 'a', parts: [{ size: 1 }], isEnd: false }
  t.deepEqual(Sample.encode(message), ['a', [{ size: 1 }], false])
  t.deepEqual(Sample.decode(['a', [{ size: 1 }, { size: -1 }]]), message)
  t.deepEqual(Sample.decode(['a', [{ size: 1, color: 2 }], false, 3, 'new']), { ...message, more: 3 })
})

test('a message of a feature is decoded only when each of its fields has the right type', (t) => {
  const field = fc.oneof(fc.anything(), fc.string(), fc.array(fc.anything()))
  const property = fc.property(field, field, (name, parts) => {
    t.is(Sample.decode([name, parts]) !== undefined, typeof name === 'string' && Array.isArray(parts))
    t.notThrows(() => Sample.decode(name))
  })
  fc.assert(property, { seed: 1, numRuns: 300 })
})
