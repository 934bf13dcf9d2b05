/**
 * What is a name and what is none.
 */

import test from 'ava'
import { isName } from '../../../src/core/wire/names.ts'

test('B13: small letters, digits, dots, underscores and dashes make a name', (t) => {
  for (const name of ['alpha', 'node-1.example_2', '7', 'a'.repeat(64)]) t.true(isName(name), name)
})

test('B13: what is empty, too long, in capitals, white, or looks like other letters is no name', (t) => {
  const bad = [
    '',
    'a'.repeat(65),
    'Alpha',
    'a b',
    'a\n',
    'a/b',
    'a@b',
    'a*',
    'worker-\u043e',
    '\uff41',
    'a\u200bb',
  ]
  for (const name of bad) t.false(isName(name), JSON.stringify(name))
})
