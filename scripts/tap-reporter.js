/**
 * Repairs ava's TAP reporter, which has no hooks, and makes it say where each failure is. tap-counter.js reads
 * the comments `in:` and `alone:` that follow a failure.
 */

import { readFileSync } from 'node:fs'
import { relative, sep } from 'node:path'
import TapReporter from '../node_modules/ava/lib/reporters/tap.js'

/** In a shared process, a title begins with its file (test/support/shared-process.ts). */
const SHARED_TITLE = /^(?:\S+ hook for )?(\S+\.test\.ts) › (.*)/
const FRAME_IN_AVA = /^\s+at .*node_modules[\\/]ava[\\/].*\n?/gm
/** For each shared process, the file of the test that has ended last. */
const lastFiles = new Map()

// The reporter of ava 7 crashes at a timeout, and so hides which tests hang.
TapReporter.prototype.writeTimeout = function ({ pendingTests, period }) {
  const err = { type: 'unknown', formattedError: `no test has ended for ${period} ms` }
  for (const [testFile, titles] of pendingTests)
    for (const title of titles) this.writeTest({ testFile, title, err }, { passed: false })
}

// The reporter is silent about a process that has passed its tests and then does not exit.
const { consumeStateChange } = TapReporter.prototype
TapReporter.prototype.consumeStateChange = function (event) {
  if (event.type === 'worker-finished' && event.forcedExit)
    this.writeCrash(event, `${this.relativeFile(event.testFile)} has not exited, and was killed`)
  consumeStateChange.call(this, event)
}

for (const name of ['writeTest', 'writeCrash']) {
  const write = TapReporter.prototype[name]
  TapReporter.prototype[name] = function (given, how) {
    const [, file] = SHARED_TITLE.exec(given.title) ?? []
    if (file !== undefined) lastFiles.set(given.testFile, `test/${file}`)
    // Only the first frame is printed, and for a failed assertion that is one in ava.
    this.sanitizeStackOutput = (stack) => stack?.replace(FRAME_IN_AVA, '')
    const event = how?.passed ? given : { ...given, logs: [...(given.logs ?? []), ...followUp(given)] }
    try {
      write.call(this, event, how)
    } catch {
      // The reporter also crashes at an error whose stack has no frames, and so hides what has failed.
      const { stack, formattedDetails = [] } = event.err
      const formattedError = [stack, ...formattedDetails.map(({ formatted }) => formatted)].join('\n')
      write.call(this, { ...event, err: { type: 'unknown', stack, formattedError } }, how)
    }
  }
}

/** Returns the place of a failure, and the command that runs it alone. A crash has no title. */
function followUp({ testFile = '', title: fullTitle, err }) {
  const [, , title = fullTitle] = SHARED_TITLE.exec(fullTitle) ?? []
  const stack = (err?.stack ?? '').replaceAll('\\', '/')
  const entry = relative('.', testFile).replaceAll(sep, '/')
  const own = entry.includes('.test.') ? entry.replace(/^dist\/(.*)\.js$/, '$1.ts') : lastFiles.get(testFile)
  const thrownIn = title === undefined ? /.*\/(test\/.*\.test\.ts):\d/.exec(stack)?.[1] : undefined
  const file = thrownIn ?? own
  if (file === undefined) return []
  const line = Number.parseInt(stack.split(`/${file}:`)[1], 10) || lineOfTitle(file, title)
  const isGuess = title === undefined && thrownIn === undefined && !entry.includes('.test.')
  // A wildcard stands for each character that a shell would interpret.
  const match = title === undefined ? '' : ` --match "${title.replace(/["$`\\!%]/g, '*')}"`
  const place = `${file}${line ? `:${line}` : ''}${isGuess ? ', or the file that ran next' : ''}`
  return [`in: ${place}`, `alone: npm test -- ${file}${match}`]
}

/** For an error whose stack lacks the test. Returns 0 if the title is not written out in the file. */
function lineOfTitle(file, title) {
  const lines = readFileSync(file, 'utf8').split('\n')
  return title === undefined ? 0 : lines.findIndex((line) => line.includes(title.slice(0, 60))) + 1
}
