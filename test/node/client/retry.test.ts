/** The decision whether a client tries a request again, as a table. */

import test from 'ava'
import { ZmqnetError } from '../../../src/errors.ts'
import { pauseBeforeNext } from '../../../src/node/client/retry.ts'

const error = (code, outcome) => new ZmqnetError({ code, outcome, message: code })
const FIRST = {
  isAnswer: false,
  runs: 0,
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
const DIED = { error: error('PEER_DOWN', 'unknown'), runs: 1, hasOtherNode: true }
const CLOSES = { error: error('CLOSED', 'not-sent'), isAnswer: true }
const FULL = { error: error('OVERLOADED', 'rejected') }
const NO_VERB = { error: error('UNKNOWN_VERB', 'rejected'), isAnswer: true, isStarting: true }
const IDEMPOTENT = { options: { idempotent: true } }
const FAILS = { options: { whenDown: 'fail' } }

for (const [title, request, failed, pauseMs] of [
  ['an unsent request goes to the next node at once', {}, MOVED, 0],
  ['a request ends at its deadline', {}, { ...MOVED, leftMs: 0 }, undefined],
  ['a pinned request has one try', { kind: 'pinned' }, MOVED, undefined],
  ['a request for which the core has waited is not repeated at the same node', {}, NOT_SENT, undefined],
  ['an unsent request waits for a slow move', {}, { ...NOT_SENT, isMoving: true }, 100],
  ['a request that breaks with its node waits for the restart', { breaksWithNode: true }, NOT_SENT, 100],
  [
    'an ordered request goes to the next incarnation',
    { kind: 'ordered' },
    { ...NOT_SENT, isBehind: true },
    0,
  ],
  ['a request that may have run is not repeated', {}, DIED, undefined],
  ['an idempotent request that may have run is repeated', IDEMPOTENT, DIED, 0],
  ['an idempotent request has a limit of runs', IDEMPOTENT, { ...DIED, runs: 4 }, undefined],
  ['a request waits for the restart of a closing node', {}, CLOSES, 100],
  ['the pause for a restart doubles up to 400 ms', {}, { ...CLOSES, pauses: 5 }, 400],
  ['no pause outlasts the deadline', {}, { ...CLOSES, leftMs: 100 }, undefined],
  ['a request does not wait for a node that left long ago', {}, { ...CLOSES, mayReturn: false }, undefined],
  ['whenDown "fail" does not wait for a restart', FAILS, CLOSES, undefined],
  ['whenDown "fail" still takes another node', FAILS, { ...CLOSES, hasOtherNode: true }, 0],
  ['a full node fails an ordinary request', {}, FULL, undefined],
  ['a call waits for a full node, up to 1 s', { waitsForRoom: true }, { ...FULL, pauses: 2000 }, 1000],
  [
    'a full worker behind the node fails a call',
    { waitsForRoom: true },
    { ...FULL, isAnswer: true },
    undefined,
  ],
  ['retryOn repeats after any error that it names', { retryOn: () => true }, { ...FULL, pauses: 1 }, 200],
  ['a call waits for the handler of a node that has just restarted', {}, NO_VERB, 100],
  ['an ordered request waits for no handler', { kind: 'ordered' }, NO_VERB, undefined],
  ['an unknown verb fails at a node that has run for long', {}, { ...NO_VERB, isStarting: false }, undefined],
])
  test(`client retry: ${title}`, (t) => {
    t.is(pauseBeforeNext({ kind: 'repeated', verb: 'v', ...request }, { ...FIRST, ...failed }), pauseMs)
  })
