/**
 * A handler that throws: its node says where, and the caller learns that it did.
 */

import test from 'ava'
import type { BodyValue } from '../../../src/index.ts'
import { traceOf } from '../../../src/node/report/event-text.ts'
import {
  EventLog,
  errorOf,
  LogLines,
  peersOf,
  signal,
  startMesh,
  startNode,
  until,
} from '../../support/mesh.ts'

const readsTotal = (body: BodyValue): BodyValue => body.order.total

test("a failing handler's node logs the stack and emits handler:failed, but the caller gets no remote stack", async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers })
  const bravo = await startNode(t, { name: 'bravo', peers, log })
  const events = new EventLog(bravo)
  const cause = new Error('the disk is full')
  bravo.handle('total', readsTotal)
  bravo.handle('save', async () => {
    throw new Error('cannot save', { cause })
  })
  const error = await errorOf(t, alpha.call('total', {}, { to: 'bravo' }))
  t.is(error.code, 'HANDLER_FAILED')
  t.notRegex(error.stack ?? '', /readsTotal/)
  t.regex(
    await log.first(/readsTotal/),
    /^warn the handler of "total" failed on a call from alpha: TypeError/,
  )
  const event = await events.first('handler:failed')
  t.like(event, { verb: 'total', from: 'alpha', messageKind: 'call' })
  t.true('error' in event && event.error instanceof TypeError)
  await errorOf(t, alpha.call('save', undefined, { to: 'bravo' }))
  t.regex(await log.first(/cannot save/), /Error: cannot save\n[\s\S]*\ncaused by Error: the disk is full\n/)
})

test('each handler failure on a one-way message is logged', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers })
  const bravo = await startNode(t, { name: 'bravo', peers, log })
  bravo.handle('total', readsTotal)
  await alpha.send('total', {}, { to: 'bravo' })
  await alpha.send('total', { order: null }, { to: 'bravo' })
  t.regex(await log.first(/of undefined/), /on a send from alpha/)
  t.regex(await log.first(/of null/), /on a send from alpha/)
})

test.serial(
  'without a logger, a handler failure emits a process warning for a send, but not for a call',
  async (t) => {
    const warnings: Error[] = []
    const note = (warning: Error): number => warnings.push(warning)
    process.on('warning', note)
    t.teardown(() => process.off('warning', note))
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    bravo.handle('total', readsTotal)
    bravo.handle('find', () => Promise.reject(new Error('no such order')))
    await errorOf(t, alpha.call('find', 7, { to: 'bravo' }))
    await alpha.send('total', {}, { to: 'bravo' })
    await until(() => warnings.length > 0, 'a warning')
    t.deepEqual(
      warnings.map(({ name }) => name),
      ['ZmqnetWarning'],
    )
    t.regex(
      warnings[0]?.message ?? '',
      /^the handler of "total" failed on a send from alpha: .* of undefined/,
    )
  },
)

test.serial(
  "without a logger or listener, a handler's first TypeError emits a process warning with its stack",
  async (t) => {
    const warnings = []
    const note = ({ message }) => warnings.push(message)
    process.on('warning', note)
    t.teardown(() => process.off('warning', note))
    const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
    for (const verb of ['total', 'heard']) bravo.handle(verb, readsTotal)
    for (const body of [{}, { order: null }]) await errorOf(t, alpha.call('total', body, { to: 'bravo' }))
    bravo.on('handler:failed', () => {})
    await errorOf(t, alpha.call('heard', {}, { to: 'bravo' }))
    t.is(warnings.length, 1)
    t.regex(warnings[0], /"total" failed on a call .*TypeError[\s\S]*readsTotal/)
  },
)

test('traceOf includes the inner errors of an AggregateError', (t) => {
  const error = new AggregateError(['::1', '127.0.0.1'].map((host) => new Error(`refused by ${host}`)))
  t.regex(traceOf(new Error('no database', { cause: error })), /refused by ::1[\s\S]*refused by 127/)
})

test('a handler that rejects because its signal aborted is not logged as failed', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'])
  const log = new LogLines()
  const alpha = await startNode(t, { name: 'alpha', peers })
  const bravo = await startNode(t, { name: 'bravo', peers, log })
  const [entered, click] = [signal(), new AbortController()]
  alpha.handle('wait', () => {
    entered.resolve()
    return new Promise(() => {})
  })
  // What it asks rejects with an error whose cause is the reason of its signal.
  bravo.handle('ask', (_, context) => context.call('wait', undefined, { to: 'alpha' }))
  bravo.handle('bug', () => Promise.reject(new Error('a bug')))
  const asked = errorOf(t, alpha.call('ask', 1, { to: 'bravo', signal: click.signal }))
  await entered.promise
  click.abort()
  await asked
  await errorOf(t, alpha.call('bug', undefined, { to: 'bravo' }))
  await log.first(/a bug/)
  t.is(log.matching(/failed on/).length, 1)
})
