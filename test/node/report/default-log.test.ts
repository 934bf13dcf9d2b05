/**
 * The log of a node whose user says `log: true` or `log: console`: the level of the peers list holds for it.
 */

import test from 'ava'
import { chooseLog } from '../../../src/node/report/default-log.ts'

test('chooseLog filters console output by the log level, which defaults to info', async (t) => {
  const written: string[] = []
  const { debug, info, warn, error } = console
  t.teardown(() => Object.assign(console, { debug, info, warn, error }))
  const own = (name: string) => (text: string) => written.push(`${name} ${text}`)
  Object.assign(console, { debug: own('debug'), info: own('info'), warn: own('warn'), error: own('error') })
  for (const level of [1, undefined, 3]) {
    const log = await chooseLog(console, level)
    for (const name of ['error', 'warn', 'info', 'debug'] as const) log?.[name](String(level))
  }
  t.deepEqual(written, [
    'error 1',
    'warn 1',
    'error undefined',
    'warn undefined',
    'info undefined',
    'error 3',
    'warn 3',
    'info 3',
    'debug 3',
  ])
})

test('chooseLog returns a custom logger unchanged, without filtering by level', async (t) => {
  const log = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
  t.is(await chooseLog(log, 0), log)
})

test('a NestJS logger gets info messages through log(), and debug messages only at level 3', async (t) => {
  class OfNest {
    readonly lines: string[] = []
    log(text: string) {
      this.lines.push(`log ${text}`)
    }
    debug(text: string) {
      this.lines.push(`debug ${text}`)
    }
    warn() {}
    error() {}
  }
  const nest = new OfNest()
  for (const level of [undefined, 3]) {
    const log = await chooseLog(nest, level)
    for (const name of ['info', 'debug'] as const) log?.[name](String(level))
  }
  t.deepEqual(nest.lines, ['log undefined', 'log 3', 'debug 3'])
})
