/**
 * What a caller learns of the value that a handler threw.
 */

import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import { simulate } from '../../../src/sim/index.ts'

/** The errors of a member, of a client and of the node itself. */
async function errorsOf(thrown: unknown) {
  await using sim = await simulate({ nodes: ['web', 'users'], seed: 1 })
  sim.node('users').handle('find', () => Promise.reject(thrown))
  await sim.run(1000)
  const callers = [sim.node('web'), await sim.client('web'), sim.node('users')]
  return await sim.settle(Promise.all(callers.map((each) => each.call('find').catch((error) => error))))
}

test('B42: error.remote has the message, code, status and data that the handler threw, and no other fields', async (t) => {
  const data = { at: new Date(5), fields: ['name'] }
  for (const [thrown, remote, remoteCode] of [
    [
      { status: 404, message: 'No user', password: 'x' },
      { message: 'No user', status: 404 },
    ],
    [
      Object.assign(new Error('Twice'), { code: 11000, data }),
      { message: 'Twice', code: 11000, data },
      '11000',
    ],
    [
      { status: 'fail', statusCode: 400, message: ['a', 'b'] },
      { message: 'a; b', status: 400 },
    ],
    [{ code: 0, data: null }, { message: 'It threw an object without a message', code: 0, data: null }, '0'],
    [{ code: '23505', message: 'Text' }, { message: 'Text', code: '23505' }, '23505'],
    ['words', { message: 'words' }],
  ]) {
    for (const error of await errorsOf(thrown))
      t.deepEqual([error.code, error.remote, error.remoteCode], ['HANDLER_FAILED', remote, remoteCode])
  }
})

test('unserializable or oversized error data is omitted with a note, and the rest of the error arrives', async (t) => {
  for (const data of [new Map(), 'x'.repeat(40_000)]) {
    const [{ remote }] = await errorsOf({ message: 'No', status: 500, data })
    t.regex(remote.message, /^No \(its data is left out: .*(a Map|the limit is 32768)/)
    t.deepEqual([remote.status, remote.data], [500, undefined])
  }
})

const DOWN = Object.assign(new AggregateError([new Error('secret')]), { code: 'ECONNREFUSED', status: 503 })
const SEEN = {
  message: 'AggregateError: ECONNREFUSED',
  name: 'AggregateError',
  code: 'ECONNREFUSED',
  status: 503,
}

test('B42: error.remote has the name of an Error, and an empty message is replaced by name and code', async (t) => {
  for (const { remote } of await errorsOf(DOWN)) t.deepEqual(remote, SEEN)
  for (const { remote } of await errorsOf({ name: 'Ada', message: 'No' }))
    t.deepEqual(remote, { message: 'No' })
})

test("a failed job's error keeps name, code and status, and jobs.result() callers share no Buffer", async (t) => {
  await using sim = await simulate({ nodes: ['web', 'users'], seed: 1, store: ['web'], jobs: true })
  sim
    .node('users')
    .handle('find', () => Promise.reject(Object.assign(Object.create(DOWN), { data: 'secret' })))
  sim.node('users').handle('read', () => ({ bytes: Buffer.alloc(9000, 1) }))
  await sim.run(1000)
  const { jobs } = sim.node('web')
  await sim.settle(jobs.add('find', 1, { id: 'a', attempts: 1 }))
  for (const each of [jobs, (await sim.client('web')).jobs])
    t.deepEqual(await sim.settle(each.result('find', 'a').catch(({ remote }) => remote)), SEEN)
  await sim.settle(jobs.add('read', 1, { id: 'b', delay: 1000 }))
  const [one, other] = await sim.settle(Promise.all([jobs.result('read', 'b'), jobs.result('read', 'b')]))
  one.bytes.fill(2)
  t.is(other.bytes[0], 1)
})

test('B42: INVALID_BODY has the first 100 issues that fit, with only path and message', async (t) => {
  await using sim = await simulate({ nodes: ['web', 'users'], seed: 1 })
  const long = 'x'.repeat(1000)
  const schemas = {
    zod: z.array(z.object({ age: z.number('no') })),
    valibot: v.array(v.object({ age: v.number('no') })),
    long: z.array(z.object({ age: z.number(long) })),
  }
  for (const [verb, body] of Object.entries(schemas)) sim.node('users').handle(verb, () => t.fail(), { body })
  await sim.run(1000)
  const issuesOf = (length, message) => Array.from({ length }, (_, at) => ({ path: [at, 'age'], message }))
  for (const caller of [sim.node('web'), await sim.client('web'), sim.node('users')])
    for (const verb of Object.keys(schemas)) {
      const error = await t.throwsAsync(sim.settle(caller.call(verb, Array(200).fill({ age: 'secret' }))))
      t.regex(`${error.code} ${error.message}`, /^INVALID_BODY .*: 0\.age: /)
      t.deepEqual(error.issues, verb === 'long' ? issuesOf(31, long) : issuesOf(100, 'no'))
    }
})

const coded = (code, cause?) => Object.assign(new Error('at db.internal:5432', { cause }), { code })

test('error.remote.cause has the code of the first system, TLS or undici cause, but not its message', async (t) => {
  const circle = coded('E_OWN')
  circle.cause = circle
  for (const [cause, code] of [
    [coded('ECONNREFUSED'), 'ECONNREFUSED'],
    [coded('E_OWN', coded('ENOTFOUND', coded('EPIPE'))), 'ENOTFOUND'],
    [new AggregateError([coded('ETIMEDOUT')]), 'ETIMEDOUT'],
    [coded('CERT_HAS_EXPIRED'), 'CERT_HAS_EXPIRED'],
    [coded('UND_ERR_SOCKET'), 'UND_ERR_SOCKET'],
    [coded('ECARDDECLINED'), undefined],
    [circle, undefined],
  ])
    for (const { remote, message } of await errorsOf(new TypeError('fetch failed', { cause }))) {
      const known = code && { cause: { name: 'Error', code } }
      t.deepEqual(remote, { message: 'fetch failed', name: 'TypeError', ...known })
      t.true(message.endsWith(code ? `fetch failed (${code})` : 'fetch failed'), message)
    }
})
