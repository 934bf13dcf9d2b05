/**
 * The fake timers of a user's test replace these globals, so the node and its features must not use them.
 */

import test from 'ava'
import { lineAt, readSources, type SourceFile, sourceFile } from './source-file.ts'

const NEEDS_REAL_TIMERS = /^src\/(?:node|transport|features|config|lan|keys|state|compat)\//
const SOURCES_OF_REAL_ONES = /\/real-timers\.ts'/
/** Its interval only writes a warning, and its test fakes it. */
const EXEMPT = ['src/transport/os/descriptors.ts', 'src/event-loop/real-timers.ts']
const NAMES = 'queueMicrotask|nextTick|(?:set|clear)(?:Timeout|Interval|Immediate)'

function globalsIn({ path, code, text }: SourceFile): string[] {
  const imported = (text.match(/^import \{[^}]*\} from '[^']*'/gm) ?? []).filter((line) =>
    SOURCES_OF_REAL_ONES.test(line),
  )
  const uses = code.matchAll(new RegExp(`(?:\\b(process|globalThis)\\.|(?<![.\\w#]))(${NAMES})\\b`, 'g'))
  return [...uses]
    .filter(([, owner, name]) => owner !== undefined || !imported.some((line) => line.includes(name)))
    .map((match) => `${path}:${lineAt(code, match.index)}: ${match[0]}`)
}

test('the node and its features use no global timer function that fake timers would replace', (t) => {
  const sources = readSources('src').filter(
    ({ path }) => NEEDS_REAL_TIMERS.test(path) && !EXEMPT.includes(path),
  )
  t.not(sources.length, 0)
  t.deepEqual(sources.flatMap(globalsIn), [], 'Use event-loop/real-timers.ts, or Promise.resolve().then')
})

test('the timer check reports global timer functions in sample code, but not those of real-timers.ts', (t) => {
  const count = (text) => globalsIn(sourceFile('src/node/a.ts', text)).length
  for (const text of [
    'queueMicrotask(f)',
    'process.nextTick(f)',
    'new Promise(setImmediate)',
    'globalThis.setTimeout(f)',
  ])
    t.is(count(text), 1, text)
  t.is(count("import { nextTick } from '../event-loop/real-timers.ts'\nnextTick(f)"), 0)
  t.is(count('socket.setTimeout(5)'), 0)
})
