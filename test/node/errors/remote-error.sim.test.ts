/**
 * What a caller learns of the value that a handler threw.
 */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

/** The errors of a member, of a client and of the node itself. */
async function errorsOf(thrown: unknown) {
  await using sim = await simulate({ nodes: ['web', 'users'], seed: 1 })
  sim.node('users').handle('find', () => Promise.reject(thrown))
  await sim.run(1000)
  const callers = [sim.node('web'), await sim.client('web'), sim.node('users')]
  return await sim.settle(Promise.all(callers.map((each) => each.call('find').catch((error) => error))))
}

test('B42: a caller gets the message, code, status and data of what was thrown, and nothing else', async (t) => {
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

test('data that cannot travel is named in the message, and the rest of the error arrives', async (t) => {
  for (const data of [new Map(), 'x'.repeat(40_000)]) {
    const [{ remote }] = await errorsOf({ message: 'No', status: 500, data })
    t.regex(remote.message, /^No \(its data is left out: .*(a Map|the limit is 32768)/)
    t.deepEqual([remote.status, remote.data], [500, undefined])
  }
})
