/**
 * Pure code uses no clock, no randomness and nothing of Node.js. Some planted violations show that the check
 * is not blind.
 */

import test from 'ava'
import { checkPurity } from './purity.ts'
import { linesOf, readSources, sourceFile } from './source-file.ts'

test('the pure modules in src use no clock, timers, randomness or Node.js APIs', (t) => {
  const sources = readSources('src')
  t.deepEqual(linesOf(checkPurity(sources)), [])
})

test('checkPurity() reports Date.now, setTimeout, Math.random, async and process in sample code', (t) => {
  for (const [text, what] of [
    ['const now = Date.now()', 'time: Date.now'],
    ['setTimeout(f, 1)', 'a timer: setTimeout'],
    ['const x = Math.random()', 'chance: Math.random'],
    ['async function f() {}', 'asynchronous code: async'],
    ['const x = process.env.X', 'the world: process'],
  ] as const) {
    const found = linesOf(checkPurity([sourceFile('src/core/rpc/a.ts', text)]))
    t.true(found.includes(`src/core/rpc/a.ts:1: Pure code must not reach for ${what}`), text)
  }
})

test('checkPurity() accepts forbidden words in comments and strings, and a copy of a Date', (t) => {
  for (const text of [
    '// Date.now() is not called here, and nothing is async',
    "throw new Error('Promise of a process')",
    'if (value instanceof Date) return new Date(value.getTime())',
    'this.#process()',
  ])
    t.deepEqual(linesOf(checkPurity([sourceFile('src/core/wire/a.ts', text)])), [])
})
