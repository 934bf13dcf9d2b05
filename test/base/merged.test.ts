/** `merged` gives what two spreads give. */

import test from 'ava'
import { merged } from '../../src/base/merged.ts'

test('merged lets later keys win, and treats a "__proto__" key as ordinary data', (t) => {
  const given = JSON.parse('{"a": 1, "b": 2, "__proto__": {"isInner": true}}')
  const made = merged(given, { b: 3 })
  t.deepEqual(Object.entries(made), Object.entries({ ...given, b: 3 }))
  t.is(Object.getPrototypeOf(made), Object.prototype)
  t.deepEqual(merged(undefined, { b: 3 }), { b: 3 })
})
