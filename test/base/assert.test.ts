/**
 * Assertions: silent when they hold, loud and clear when they do not.
 */

import test from 'ava'
import { assert, unreachable } from '../../src/base/assert.ts'

test('assert does nothing for a true condition, and throws its message for a false one', (t) => {
  t.notThrows(() => assert(true, 'never said'))
  t.throws(() => assert(false, 'two is three'), { message: 'Assertion failed: two is three' })
})

test('unreachable throws an assertion error that names the unexpected value', (t) => {
  t.throws(() => unreachable('odd' as never), { message: 'Assertion failed: unreachable case "odd"' })
})
