/**
 * Only base/realm.ts asks whether a value is of a class of the language: in Jest, the plain ways are wrong.
 */

import test from 'ava'
import { lineAt, readSources, type SourceFile, sourceFile } from './source-file.ts'

const CLASSES =
  '(?:(?:Aggregate|Eval|Range|Reference|Syntax|Type|URI)?Error|(?:Big)?(?:Uint|Int|Float)\\d+(?:Clamped)?Array|' +
  '(?:Shared)?ArrayBuffer|DataView|Array|Object|Function|Date|RegExp|(?:Weak)?(?:Map|Set)|Promise|' +
  'String|Number|Boolean)\\b'
const WAYS = [
  `instanceof\\s+${CLASSES}`,
  `[=!]==\\s*${CLASSES}(?:\\.prototype\\b)?(?![.(])`,
  `\\b${CLASSES}\\.prototype(?:\\s*[=!]==|\\.isPrototypeOf)`,
]

function placesIn({ path, code }: SourceFile): string[] {
  const found = [...code.matchAll(new RegExp(WAYS.join('|'), 'g'))]
  return found.map((match) => `${path}:${lineAt(code, match.index)}: ${match[0]}`)
}

test('src tests for built-in classes only through base/realm.ts, which works across realms (Jest)', (t) => {
  const sources = readSources('src').filter(({ path }) => path !== 'src/base/realm.ts')
  t.deepEqual(sources.flatMap(placesIn), [], 'Use src/base/realm.ts')
})

test('the realm check reports instanceof and prototype comparisons with built-in classes in sample code', (t) => {
  const count = (text) => placesIn(sourceFile('src/a.ts', text)).length
  for (const name of ['Error', 'TypeError', 'Uint8Array', 'ArrayBuffer', 'Date', 'Map', 'Promise', 'Object'])
    t.is(count(`a instanceof ${name}`), 1, name)
  for (const text of ['protoOf(a) !== Object.prototype', 'Object.prototype === b', 'a.constructor === Date'])
    t.is(count(text), 1, text)
  for (const text of ['a instanceof ZmqnetError', 'a === Number.MAX_VALUE', 'a === String(b)'])
    t.is(count(text), 0, text)
})
