/** Errors keep their action and reason, and users see neither. */

import { inspect } from 'node:util'
import test from 'ava'
import { amended, builtInCallOf, cannot, reword, wordingOf } from '../../src/base/wording.ts'
import { ZmqnetError } from '../../src/errors.ts'

test('the parts of an error do not show in its keys, its JSON or its inspection', (t) => {
  const error = cannot('call "a": "b"', 'no: "c"', { code: 'TIMEOUT' })
  const plain = new ZmqnetError({ code: 'TIMEOUT', message: 'Cannot call "a": "b": no: "c"' })
  plain.stack = error.stack
  t.deepEqual(wordingOf(error), { action: 'call "a": "b"', reason: 'no: "c"' })
  t.deepEqual(Reflect.ownKeys({ ...error }), Reflect.ownKeys({ ...plain }))
  t.is(JSON.stringify(error), JSON.stringify(plain))
  t.is(inspect(error), inspect(plain))
})

test('an error without a code is a wrong argument that no retry can cure', (t) => {
  t.like(cannot('put', 'no key'), { code: 'INVALID_ARGUMENT', safeToRetry: false })
  t.like(cannot('put', 'no room', { code: 'QUEUE_FULL' }), { code: 'QUEUE_FULL', safeToRetry: true })
})

test('an amended error keeps its parts, and a replaced message discards them', (t) => {
  const first = cannot('call "zmqnet.echo" on "a"', 'late', { code: 'NOT_SENT', peer: 'a' })
  const error = amended(first, '; twice', { outcome: 'unknown' })
  t.like(builtInCallOf(error), { verb: 'zmqnet.echo', peer: 'a' })
  t.like(reword(error, { action: 'ping' }), { message: 'Cannot ping: late; twice', peer: 'a' })
  first.message = `Cannot open: ${first.message}`
  t.deepEqual(wordingOf(first), { reason: first.message })
})
