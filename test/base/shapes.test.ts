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

test('a tuple shape encodes a message as an array, and decodes arrays with missing or extra fields', (t) => {
  const message = { name: 'a', parts: [{ size: 1 }], isEnd: false }
  t.deepEqual(Sample.encode(message), ['a', [{ size: 1 }], false])
  t.deepEqual(Sample.decode(['a', [{ size: 1 }, { size: -1 }]]), message)
  t.deepEqual(Sample.decode(['a', [{ size: 1, color: 2 }], false, 3, 'new']), { ...message, more: 3 })
})

test('a tuple shape decodes a message only if its required fields have the right types', (t) => {
  const field = fc.oneof(fc.anything(), fc.string(), fc.array(fc.anything()))
  const property = fc.property(field, field, (name, parts) => {
    t.is(Sample.decode([name, parts]) !== undefined, typeof name === 'string' && Array.isArray(parts))
    t.notThrows(() => Sample.decode(name))
  })
  fc.assert(property, { seed: 1, numRuns: 300 })
})
