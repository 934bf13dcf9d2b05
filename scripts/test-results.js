/**
 * Reads the report that ava prints, and finds the place of each failure. ava has no custom reporters, and its
 * TAP reporter crashes at timeouts. test/house/runner.test.ts runs ava, and so notices another format.
 */

import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

/** In a shared process, a title begins with its file (test/support/shared-process.ts). */
const SHARED_TITLE = /(\S+\.test\.ts) › (.*)/
const FRAME_IN_AVA = /^\s+at .*node_modules[\\/]ava[\\/].*\n?/gm
const CRASH = /^(?:Uncaught exception|Unhandled rejection|Failed to exit|✘ (?:Exiting|No tests|\S+ exited))/
const ITEM = /^ {2}(?=[✔✘◌] |- \[(?:skip|todo)\] |Uncaught exception |Unhandled rejection |Failed to exit )/m

/**
 * Returns `{ title, skipped }` for each test that has not failed, and `{ title, details, followUp }` for each
 * failure. `entries` are the files that ava has got, as paths below dist/.
 */
export function parseReport(report, entries) {
  const [course, ...sections] = report.replaceAll('\r\n', '\n').split(/^ {2}─$/m)
  const items = course.split(ITEM).slice(1)
  // An item may have empty lines, but only the next one follows three.
  const failures = sections.length < 2 ? [] : sections[0].trim().split(/\n{4,} {2}(?=\S)/)
  const results = items.flatMap((item, index) => {
    const [, sign, title] = /^(✔|◌|- \[\w+\]|) ?(.*)/.exec(item)
    // A test finds out only while it runs that the machine lacks something (test/support/skip.ts).
    const skipped = /^ +ℹ skipped: (.*)/m.exec(item)?.[1]
    if (sign === '✔') return item.includes('ℹ left to --all') ? [] : { title, skipped }
    if (sign === '◌') return toFailure(title, 'It was still running when ava gave up', entries)
    if (sign !== '') return { title, skipped: 'it is marked so' }
    return CRASH.test(item) ? toCrash(item, items.slice(0, index)) : []
  })
  return [...results, ...failures.map((text) => toFailure(...text.split(/\n(.*)/s).slice(0, 2), entries))]
}

function toFailure(fullTitle, details = '', entries) {
  const [, shared, sharedTitle] = SHARED_TITLE.exec(fullTitle) ?? []
  const [file, title] = shared ? [`test/${shared}`, sharedTitle] : splitTitle(fullTitle, entries)
  // A wildcard stands for each character that a shell would interpret.
  const match = ` --match "${title.replace(/^\S+ hook for /, '').replace(/["$`\\!%]/g, '*')}"`
  const line = file && (lineIn(details, file) || lineOfTitle(file, title))
  return toResult(title, details, file && { file, line, match })
}

/** With several files, ava puts the end of the path before each title, as in "wire › body › title". */
function splitTitle(fullTitle, entries) {
  if (entries.length === 1) return [sourceOf(entries[0]), fullTitle]
  const fits = entries.flatMap((entry) => {
    const parts = entry.replace(/\.test\.js$/, '').split('/')
    const prefixes = parts.map((_, index) => `${parts.slice(index).join(' › ')} › `)
    return prefixes.filter((prefix) => fullTitle.startsWith(prefix)).map((prefix) => ({ entry, prefix }))
  })
  const [best] = fits.sort((one, other) => other.prefix.length - one.prefix.length)
  return best ? [sourceOf(best.entry), fullTitle.slice(best.prefix.length)] : [undefined, fullTitle]
}

/** A crash has no title. In a shared process, the test that has ended last is the only other clue. */
function toCrash(item, earlier) {
  const details = item.replaceAll('\\', '/')
  const [entry = ''] = /(?<=dist\/)\S+\.js/.exec(details) ?? []
  const known = /.*\b(test\/\S*\.test\.ts):\d/.exec(details)?.[1] ?? sourceOf(entry)
  const last = earlier.findLast((each) => each.includes(`${posix.basename(entry, '.js')} › `))
  const file = known ?? SHARED_TITLE.exec(last ?? '')?.[1].replace(/^/, 'test/')
  const doubt = known ? '' : ', or the file that ran next'
  const title = details.split('\n')[0].replace('✘ ', '')
  return toResult(title, details, file && { file, line: lineIn(details, file), doubt })
}

function toResult(title, details, place) {
  const { file, line, doubt = '', match = '' } = place || {}
  const followUp = [`in: ${file}${line ? `:${line}` : ''}${doubt}`, `alone: npm test -- ${file}${match}`]
  return { title, details: details.replace(FRAME_IN_AVA, '').trimEnd(), followUp: place ? followUp : [] }
}

function sourceOf(entry) {
  return /^test\/.*\.test\./.exec(entry)?.[0].concat('ts')
}

function lineIn(details, file) {
  return Number.parseInt(details.replaceAll('\\', '/').split(`${file}:`)[1], 10)
}

/** For an error whose stack lacks the test: the line with the longest text that is a part of the title. */
function lineOfTitle(file, title) {
  const shared = (text) => (text.length >= 10 && title.includes(text) ? text.length : 0)
  const lines = readFileSync(file, 'utf8').split('\n')
  const lengths = lines.map((line) => Math.max(...line.split(/['`]|\$\{.*?\}/).map(shared)))
  return lengths.indexOf(Math.max(1, ...lengths)) + 1
}
