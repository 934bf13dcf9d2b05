/**
 * From a failure to the error that the caller gets: code, outcome, and whether the same call is safe to make
 * again.
 */

import test from 'ava'
import type { Fullness } from '../../../src/base/quota.ts'
import { missingBecause } from '../../../src/core/broadcasts.ts'
import type { Failure } from '../../../src/core/rpc/pending-request.ts'
import { REJECT_REASONS, type RejectReason } from '../../../src/core/wire/messages.ts'
import type { ErrorCode, Outcome } from '../../../src/errors.ts'
import { errorOf } from '../../../src/node/errors/failures.ts'
import { reject } from '../../support/samples.ts'

const attempted = {
  action: 'call "greet" on "bravo"',
  peer: 'bravo',
  ms: 120,
  attempts: 2,
  bodyBytes: 100,
  isIdempotent: false,
}

function rejected(reason: RejectReason): Failure {
  return { kind: 'rejected', reject: reject(1, { reason, text: 'For a reason' }) }
}

const FULL: Fullness = { items: 65_536, maxItems: 65_536, bytes: 70_000, maxBytes: 8_388_608 }

const TABLE: [Failure, ErrorCode, Outcome, boolean][] = [
  [{ kind: 'not-sent' }, 'NOT_SENT', 'not-sent', true],
  [{ kind: 'full', fullness: FULL }, 'QUEUE_FULL', 'not-sent', true],
  [{ kind: 'timeout' }, 'TIMEOUT', 'unknown', false],
  [{ kind: 'restarted' }, 'PEER_RESTARTED', 'unknown', false],
  [{ kind: 'aborted', sent: true }, 'ABORTED', 'unknown', false],
  [{ kind: 'aborted', sent: false }, 'ABORTED', 'not-sent', true],
  [{ kind: 'closed', sent: true }, 'CLOSED', 'unknown', false],
  [{ kind: 'closed', sent: false }, 'CLOSED', 'not-sent', true],
  [rejected('unknown-verb'), 'UNKNOWN_VERB', 'rejected', true],
  [rejected('handler-failed'), 'HANDLER_FAILED', 'handled', false],
  [rejected('expired'), 'EXPIRED', 'rejected', true],
  [rejected('overloaded'), 'OVERLOADED', 'rejected', true],
  [rejected('forgotten'), 'FORGOTTEN', 'unknown', false],
  [rejected('closing'), 'REJECTED', 'rejected', true],
  [rejected('bad-body'), 'INVALID_BODY', 'rejected', true],
  [rejected('too-large'), 'TOO_LARGE', 'rejected', true],
  [rejected('not-allowed'), 'NOT_ALLOWED', 'rejected', true],
]

function nameOf(failure: Failure): string {
  return failure.kind === 'rejected' ? failure.reject.reason : failure.kind
}

test('a call rejected by a restarted peer has the outcome unknown if it may have run before the restart', (t) => {
  const before = { ...attempted, isIdempotent: true, mayHaveRunBefore: true }
  t.like(errorOf(before, rejected('closing')), { code: 'REJECTED', outcome: 'unknown', safeToRetry: true })
})

test('the NOT_SENT message for a large body says that nothing was handled, not that nothing was sent', (t) => {
  const messageOf = (bodyBytes: number): string =>
    errorOf({ ...attempted, bodyBytes }, { kind: 'not-sent' }).message
  t.regex(messageOf(100), /: not reached within 120 ms, nothing was sent$/)
  t.regex(
    messageOf(4 * 1024 * 1024),
    /: not reached with the whole body within 120 ms, so nothing was handled$/,
  )
})

test('errorOf maps each kind of failure to its code, outcome and safeToRetry', (t) => {
  for (const [failure, code, outcome, safeToRetry] of TABLE) {
    const error = errorOf(attempted, failure)
    t.deepEqual([error.code, error.outcome, error.safeToRetry], [code, outcome, safeToRetry], nameOf(failure))
    t.is(error.peer, 'bravo')
  }
})

test('each error message begins with the attempted action, and has no final period', (t) => {
  for (const [failure] of TABLE) {
    const { message } = errorOf(attempted, failure)
    t.true(message.startsWith('Cannot call "greet" on "bravo": '), message)
    t.false(message.endsWith('.'), message)
  }
})

test("the QUEUE_FULL message gives the queue's usage, its limits and a remedy", (t) => {
  const messageOf = (failure: Failure): string => errorOf(attempted, failure).message
  const what = 'Cannot call "greet" on "bravo":'
  t.is(
    messageOf({ kind: 'full', fullness: FULL }),
    `${what} 65536 operations wait for it (at most 65536), 70000 bytes with 1024 bytes for each operation (at most 8388608); make fewer at a time`,
  )
})

test('every error of an idempotent call has safeToRetry: true', (t) => {
  for (const [failure] of TABLE) {
    t.true(errorOf({ ...attempted, isIdempotent: true }, failure).safeToRetry, nameOf(failure))
  }
})

test('errorOf returns an error for every reason in REJECT_REASONS', (t) => {
  for (const reason of REJECT_REASONS) t.is(errorOf(attempted, rejected(reason)).peer, 'bravo', reason)
})

test('safeToRetry is false for each reject reason after which the handler may have run', (t) => {
  // The bytes of these reasons are 0x80 and above: docs/reference/protocol.md, B43.
  for (const reason of ['handler-failed', 'forgotten', 'cancelled'] as const) {
    t.false(errorOf(attempted, rejected(reason)).safeToRetry, reason)
  }
})

test("errorOf sets remoteCode to the code of the handler's error, or to undefined if it is empty", (t) => {
  const failure = (code: string): Failure => ({
    kind: 'rejected',
    reject: reject(1, { reason: 'handler-failed', code, text: 'broken' }),
  })
  t.is(errorOf(attempted, failure('E_NO_INK')).remoteCode, 'E_NO_INK')
  t.is(errorOf(attempted, failure('')).remoteCode, undefined)
})

test("missingBecause maps each kind of failure to its reason in a broadcast's missing list", (t) => {
  const table: [Failure, string][] = [
    [{ kind: 'not-sent' }, 'not-sent'],
    [{ kind: 'full', fullness: FULL }, 'not-sent'],
    [{ kind: 'timeout' }, 'timeout'],
    [{ kind: 'restarted' }, 'dead'],
    [{ kind: 'aborted', sent: true }, 'not-awaited'],
    [{ kind: 'closed', sent: false }, 'not-awaited'],
    [rejected('unknown-verb'), 'refused'],
  ]
  for (const [failure, reason] of table)
    t.is(missingBecause(failure).reason, reason as never, nameOf(failure))
  t.is(missingBecause(rejected('closing')).text, 'For a reason')
})
