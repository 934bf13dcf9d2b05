/**
 * Files keep their shape. Each rule is tried on a sample.
 */

import test from 'ava'
import { checkShape, checkTests } from './shape.ts'
import { checkSleeps, PERMITTED_SLEEPS } from './sleeps.ts'
import { linesOf, readSources, sourceFile, type Violation } from './source-file.ts'

const HEADER = '/**\n * A sample.\n */\n'

function messagesOf(violations: readonly Violation[]): readonly string[] {
  return violations.map(({ message }) => message)
}

function shapeOf(text: string, path = 'src/core/rpc/a.ts'): readonly string[] {
  return messagesOf(checkShape([sourceFile(path, text)]))
}

test('every file in src and test obeys the rules for header comments, file names and line length', (t) => {
  t.deepEqual(linesOf(checkShape(['src', 'test'].flatMap(readSources))), [])
})

test('no test uses only(), skip() or a real-time sleep that is not in PERMITTED_SLEEPS', (t) => {
  const sources = readSources('test')
  t.deepEqual(linesOf([...checkTests(sources), ...checkSleeps(sources, PERMITTED_SLEEPS)]), [])
})

test('checkShape() reports nothing for a well-formed sample file', (t) => {
  const method = 'class A {\n  #x = 1\n  get(a: number): { b: number } {\n    return { b: a }\n  }\n}\n'
  t.deepEqual(shapeOf(`${HEADER}${method}export function f() {\n  return 1\n}\n`), [])
})

test('checkShape() reports a missing header comment, a vague file name and an overlong line', (t) => {
  for (const [text, message, path] of [
    ['const x = 1\n', 'The file does not start with a comment that says what it is'],
    [HEADER, 'The name utils.ts says nothing; name the file after its idea', 'src/core/rpc/utils.ts'],
    [`${HEADER}// ${'x'.repeat(108)}`, 'The line has 111 columns'],
  ] as const)
    t.deepEqual(shapeOf(text, path), [message])
})

test('checkTests() and checkSleeps() report only(), skip() and each form of sleep in sample code', (t) => {
  for (const text of ["test.only('x', f)", "test.serial.skip('x', f)", '// @ts-expect-error'])
    t.is(checkTests([sourceFile('test/a.test.ts', text)]).length, 1, text)
  for (const text of [
    'await sleep(100)',
    'await quiet(WAIT_MS)',
    'await new Promise((resolve) => setTimeout(resolve, 5))',
    "import { setTimeout as nap } from 'node:timers/promises'\nawait nap(5)",
    'await timers.setTimeout(5)',
    'for await (const _ of setInterval(20)) look()',
    'await scheduler.wait(5)',
    "await once(AbortSignal.timeout(5), 'abort')",
    'Atomics.wait(cell, 0, 0, 5)',
    'while (performance.now() < end);',
    'for (const end = Date.now() + 5; Date.now() < end; );',
    "await until(() => Date.now() > end, 'later')",
  ])
    t.is(checkSleeps([sourceFile('test/a.test.ts', text)], {}).length, 1, text)
  t.deepEqual(checkSleeps([sourceFile('test/a.test.ts', 'await sim.sleep(5)')], {}), [])
})

test('checkSleeps() requires exactly the permitted number of sleeps, and ignores file name suffixes', (t) => {
  const check = (text: string) =>
    checkSleeps([sourceFile('test/0.4/a.long.test.ts', text)], { '0.4/a': [1, 'a reason'] }).length
  t.deepEqual(['', 'quiet(1)', 'quiet(1); quiet(2)'].map(check), [1, 0, 2])
})
