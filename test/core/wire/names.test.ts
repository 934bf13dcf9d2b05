/**
 * What is a name and what is none.
 */

import test from 'ava'
import { isName } from '../../../src/core/wire/names.ts'

test('B13: isName accepts up to 64 lowercase letters, digits, dots, underscores and dashes', (t) => {
  for (const name of ['alpha', 'node-1.example_2', '7', 'a'.repeat(64)]) t.true(isName(name), name)
})

test('B13: isName rejects empty or overlong names, capitals, whitespace, symbols and Unicode lookalikes', (t) => {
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
