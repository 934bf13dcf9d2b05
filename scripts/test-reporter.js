/**
 * Turns the events of ava into results for the gate, one line of JSON each. ava has no custom reporters, so
 * this takes the place of its TAP reporter, which crashes at timeouts and omits the line of an assertion.
 */

import { readFileSync } from 'node:fs'
import { relative, sep } from 'node:path'
import TapReporter from '../node_modules/ava/lib/reporters/tap.js'

/** In a shared process, a title begins with its file (test/support/shared-process.ts). */
const SHARED_TITLE = /^(?:\S+ hook for )?(\S+\.test\.ts) › (.*)/
const FRAME_IN_AVA = /^\s+at .*node_modules[\\/]ava[\\/].*\n?/gm
/** For each shared process, the file of the test that has ended last. */
const lastFiles = new Map()

export function replaceTapReporter() {
  TapReporter.prototype.endRun = () => {}
  TapReporter.prototype.startRun = ({ status }) =>
    status.on('stateChange', (event) => {
      if (event.chunk !== undefined) process.stderr.write(event.chunk)
      for (const result of resultsOf(event)) process.stdout.write(`${JSON.stringify(result)}\n`)
    })
}

export function resultsOf(event) {
  const { type, title, testFile, logs = [] } = event
  if (type === 'selected-test') return event.skip || event.todo ? [{ title, skipped: 'it is marked so' }] : []
  if (type === 'test-passed') {
    lastFiles.set(testFile, SHARED_TITLE.exec(title)?.[1])
    // A test finds out only while it runs that the machine lacks something (test/support/skip.ts).
    const skipped = /^skipped: (.*)/m.exec(logs.join('\n'))?.[1]
    return logs.includes('left to --all') ? [] : [{ title, skipped }]
  }
  if (type === 'timeout' || type === 'process-exit') {
    const err = { stack: event.stack ?? `No test has ended for ${event.period} ms` }
    const pending = [...event.pendingTests].filter(([file]) => (testFile ?? file) === file)
    return pending.flatMap(([file, all]) => [...all].map((title) => failure({ testFile: file, title, err })))
  }
  const end = event.forcedExit ? 'a kill, because it did not exit' : (event.nonZeroExitCode ?? event.signal)
  const err = event.err ?? (end && { stack: `A process of tests ended with ${end}` })
  return err ? [failure({ ...event, err })] : []
}

/** Returns the details of a failure, its place, and the command that runs it alone. A crash has no title. */
function failure({ testFile = '', title: fullTitle, err, logs = [] }) {
  const [, shared = lastFiles.get(testFile), title = fullTitle] = SHARED_TITLE.exec(fullTitle) ?? []
  const stack = (err.stack ?? err.formattedError).replace(FRAME_IN_AVA, '')
  const values = (err.formattedDetails ?? []).flatMap(({ label, formatted }) => [label, formatted])
  const details = [err.type === 'ava' && err.message, ...values, stack, ...logs].filter(Boolean).join('\n')
  const result = { title: title ?? stack.split('\n')[0], details, followUp: [] }
  const frames = stack.replaceAll('\\', '/')
  const own = /^test\/.*\.test\./.exec(relative('dist', testFile).replaceAll(sep, '/'))?.[0].concat('ts')
  const thrownIn = title === undefined ? /.*\/(test\/.*\.test\.ts):\d/.exec(frames)?.[1] : undefined
  const file = thrownIn ?? own ?? (shared && `test/${shared}`)
  if (file === undefined) return result
  const line = Number.parseInt(frames.split(`/${file}:`)[1], 10) || lineOfTitle(file, title)
  const doubt = (title ?? thrownIn ?? own) ? '' : ', or the file that ran next'
  // A wildcard stands for each character that a shell would interpret.
  const match = title === undefined ? '' : ` --match "${title.replace(/["$`\\!%]/g, '*')}"`
  result.followUp = [`in: ${file}${line ? `:${line}` : ''}${doubt}`, `alone: npm test -- ${file}${match}`]
  return result
}

/** For an error whose stack lacks the test: the line with the longest text that is a part of the title. */
function lineOfTitle(file, title = '') {
  const shared = (text) => (text.length >= 10 && title.includes(text) ? text.length : 0)
  const lines = readFileSync(file, 'utf8').split('\n')
  const lengths = lines.map((line) => Math.max(...line.split(/['`]|\$\{.*?\}/).map(shared)))
  return lengths.indexOf(Math.max(1, ...lengths)) + 1
}
