/** The decision whether a client tries a request again, as a table. */

import test from 'ava'
import { ZmqnetError } from '../../../src/errors.ts'
import { pauseBeforeNext } from '../../../src/node/client/retry.ts'

const error = (code, outcome) => new ZmqnetError({ code, outcome, message: code })
const FIRST = {
  isAnswer: false,
  isSpent: false,
  hasRunsLeft: true,
  pauses: 0,
  leftMs: 5000,
  hasOtherNode: false,
  isMoving: false,
  isBehind: false,
  mayReturn: true,
  isStarting: false,
}
const NOT_SENT = { error: error('NOT_SENT', 'not-sent') }
const MOVED = { ...NOT_SENT, hasOtherNode: true }
const DIED = { error: error('PEER_DOWN', 'unknown'), hasOtherNode: true }
const CLOSES = { error: error('CLOSED', 'not-sent'), isAnswer: true }
const FULL = { error: error('OVERLOADED', 'rejected') }
const NO_VERB = { error: error('UNKNOWN_VERB', 'rejected'), isAnswer: true, isStarting: true }
const IDEMPOTENT = { options: { idempotent: true } }
const FAILS = { options: { whenDown: 'fail' } }

for (const [title, request, failed, pauseMs] of [
  ['an unsent request goes to the next node at once', {}, MOVED, 0],
  ['a request ends at its deadline', {}, { ...MOVED, leftMs: 0 }, undefined],
  ['a request pinned to one node is never retried', { kind: 'pinned' }, MOVED, undefined],
  ['NOT_SENT is not retried if there is no other node', {}, NOT_SENT, undefined],
  ['an unsent request waits for a failover in progress', {}, { ...NOT_SENT, isMoving: true }, 100],
  ['a request with breaksWithNode waits for a restart', { breaksWithNode: true }, NOT_SENT, 100],
  [
    'an ordered request is retried immediately on the restarted node',
    { kind: 'ordered' },
    { ...NOT_SENT, isBehind: true },
    0,
  ],
  ['a request that may have run is not repeated', {}, DIED, undefined],
  ['an idempotent request that may have run is repeated', IDEMPOTENT, DIED, 0],
  [
    'an idempotent request is not repeated after its runs',
    IDEMPOTENT,
    { ...DIED, hasRunsLeft: false },
    undefined,
  ],
  ['a request waits for the restart of a closing node', {}, CLOSES, 100],
  ['the backoff for a restart is capped at 400 ms', {}, { ...CLOSES, pauses: 5 }, 400],
  ['no retry if the backoff would reach the deadline', {}, { ...CLOSES, leftMs: 100 }, undefined],
  ['a request does not wait for a node that left long ago', {}, { ...CLOSES, mayReturn: false }, undefined],
  ['whenDown "fail" does not wait for a restart', FAILS, CLOSES, undefined],
  ['whenDown "fail" still fails over to another node', FAILS, { ...CLOSES, hasOtherNode: true }, 0],
  ['an ordinary request is not retried after OVERLOADED', {}, FULL, undefined],
  [
    'a call backs off up to 1 s if its node is overloaded',
    { waitsForRoom: true },
    { ...FULL, pauses: 2000 },
    1000,
  ],
  [
    'a call is not retried if OVERLOADED comes from the worker',
    { waitsForRoom: true },
    { ...FULL, isAnswer: true },
    undefined,
  ],
  [
    'an error that retryOn selects is retried with backoff',
    { retryOn: () => true },
    { ...FULL, pauses: 1 },
    200,
  ],
  ['a call waits for the handler of a node that has just restarted', {}, NO_VERB, 100],
  ['an ordered request is not retried after UNKNOWN_VERB', { kind: 'ordered' }, NO_VERB, undefined],
  ['UNKNOWN_VERB is final unless the node just restarted', {}, { ...NO_VERB, isStarting: false }, undefined],
])
  test(`client retry: ${title}`, (t) => {
    t.is(pauseBeforeNext({ kind: 'repeated', verb: 'v', ...request }, { ...FIRST, ...failed }), pauseMs)
  })
