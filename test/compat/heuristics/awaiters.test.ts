/** The names of awaiters where a stack frame does not say where its function begins, as on Bun and Deno. */

import test from 'ava'
import { nameOf } from '../../../src/compat/heuristics/awaiters.ts'

const frame = (name, line) => ({
  getFunctionName: () => name,
  getFileName: () => 'app.js',
  getLineNumber: () => line,
  getColumnNumber: () => 1,
})

test('nameOf identifies a stack frame by its function name, and tells anonymous functions apart', (t) => {
  t.is(nameOf(frame('main', 3)), nameOf(frame('main', 9)))
  t.not(nameOf(frame(null, 3)), nameOf(frame(null, 9)))
})
