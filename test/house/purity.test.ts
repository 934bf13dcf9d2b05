/**
 * Pure code uses no clock, no randomness and nothing of Node.js. Some planted violations show that the check
 * is not blind.
 */

import test from 'ava'
import { checkPurity, pureOnes } from './purity.ts'
import { linesOf, readSources, sourceFile } from './source-file.ts'

test('no pure file in src uses time, chance or the world', (t) => {
  const sources = readSources('src')
  const pure = pureOnes(sources).map((source) => source.path)
  t.true(pure.includes('src/core/core.ts') && !pure.includes('src/transport/zmq.ts'))
  t.deepEqual(linesOf(checkPurity(sources)), [])
})

test('planted impure code is found', (t) => {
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

test('what only looks impure passes', (t) => {
  for (const text of [
    '// Date.now() is not called here, and nothing is async',
    "throw new Error('Promise of a process')",
    'if (value instanceof Date) return new Date(value.getTime())',
    'this.#process()',
  ])
    t.deepEqual(linesOf(checkPurity([sourceFile('src/core/wire/a.ts', text)])), [])
})

test('what core.ts imports from its own folder has to be pure, too', (t) => {
  const core = sourceFile('src/core/core.ts', "import { x } from './outbound.ts'")
  const outbound = sourceFile('src/core/outbound.ts', "import { hostname } from 'node:os'")
  t.deepEqual(linesOf(checkPurity([core, outbound])), [
    'src/core/outbound.ts:1: Pure code must not import node:os',
  ])
})
