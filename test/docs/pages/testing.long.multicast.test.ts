/** The code of docs/guides/testing.md runs. Jest itself does not: node:test gives the file its globals. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { ExecutionContext } from 'ava'
import { runOk } from '../../support/child.ts'
import { temporaryFolder } from '../../support/mesh.ts'
import { blockWith } from '../blocks.ts'
import { evaluate, printsItsComments, testPage } from '../page.ts'

const PAGE = 'docs/guides/testing.md'

const JEST_GLOBALS = `
const { before, after, beforeEach, afterEach, test } = require('node:test')
const { deepStrictEqual } = require('node:assert')
const expect = (value) => ({ toEqual: (expected) => deepStrictEqual(value, expected) })
Object.assign(globalThis, { beforeAll: before, afterAll: after, beforeEach, afterEach, test, expect })
`

/** The process ends by itself only if the file has left nothing open. */
async function passesAsTestFile(t: ExecutionContext, code: string, tests: number): Promise<void> {
  const cwd = temporaryFolder(t)
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(resolve('.'), join(cwd, 'node_modules/zmqnet'))
  const files = { 'package.json': '{}', 'globals.js': JEST_GLOBALS, 'square.test.js': code }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
  const argv = ['--test-reporter=tap', '--require', './globals.js', 'square.test.js']
  t.regex((await runOk(process.execPath, argv, { cwd })).out, new RegExp(`^# pass ${tests}\n# fail 0$`, 'm'))
}

/** The block uses the simulation of the block before it. */
async function goesOnAfterThePartition(t: ExecutionContext, code: string): Promise<void> {
  const close = 'await sim.close()'
  await printsItsComments(t, `${blockWith(PAGE, 'sim.partition').replace(close, '')}${code}${close}`)
}

async function failsOnlyWithoutIdempotent(t: ExecutionContext, code: string): Promise<void> {
  await evaluate(t, code)
  const broken = code.replace('idempotent: true, ', '').replace('count: 20', "$&, command: 'npm test'")
  const error = await t.throwsAsync(evaluate(t, broken))
  t.like(error.cause, { code: 'PEER_DOWN', outcome: 'unknown' })
  const shown = error.message.replace(/failed: .*/, 'failed: ...').split('\n', 3)
  t.deepEqual(shown, blockWith(PAGE, 'Replay it').trimEnd().split('\n'))
}

testPage(PAGE, {
  beforeAll: (t, code) => passesAsTestFile(t, code, 1),
  beforeEach: (t, code) => passesAsTestFile(t, code, 2),
  runUntil: goesOnAfterThePartition,
  forEachSeed: failsOnlyWithoutIdempotent,
})
