/** Errors keep their action and reason, and users see neither. */

import { inspect } from 'node:util'
import test from 'ava'
import { amended, builtInCallOf, cannot, reword, wordingOf } from '../../src/base/wording.ts'
import { ZmqnetError } from '../../src/errors.ts'

test('the action and reason fields of an error are hidden from its keys, JSON.stringify and inspect', (t) => {
  const error = cannot('call "a": "b"', 'no: "c"', { code: 'TIMEOUT' })
  const plain = new ZmqnetError({ code: 'TIMEOUT', message: 'Cannot call "a": "b": no: "c"' })
  plain.stack = error.stack
  t.deepEqual(wordingOf(error), { action: 'call "a": "b"', reason: 'no: "c"' })
  t.deepEqual(Reflect.ownKeys({ ...error }), Reflect.ownKeys({ ...plain }))
  t.is(JSON.stringify(error), JSON.stringify(plain))
  t.is(inspect(error), inspect(plain))
})

test('cannot() creates a non-retryable INVALID_ARGUMENT error unless it is given a code', (t) => {
  t.like(cannot('put', 'no key'), { code: 'INVALID_ARGUMENT', safeToRetry: false })
  t.like(cannot('put', 'no room', { code: 'QUEUE_FULL' }), { code: 'QUEUE_FULL', safeToRetry: true })
})

test('amended() keeps the action and reason of an error, and overwriting its message discards them', (t) => {
  const first = cannot('call "zmqnet.echo" on "a"', 'late', { code: 'NOT_SENT', peer: 'a' })
  const error = amended(first, '; twice', { outcome: 'unknown' })
  t.like(builtInCallOf(error), { verb: 'zmqnet.echo', peer: 'a' })
  t.like(reword(error, { action: 'ping' }), { message: 'Cannot ping: late; twice', peer: 'a' })
  first.message = `Cannot open: ${first.message}`
  t.deepEqual(wordingOf(first), { reason: first.message })
})
