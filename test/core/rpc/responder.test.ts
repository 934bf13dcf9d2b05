/**
 * The answering side of requests as a script: what runs, what attaches, what is answered again, what is
 * refused.
 */

import test from 'ava'
import { MAX_ITEMS_PER_CALLER } from '../../../src/core/peers/callers.ts'
import type {
  IncomingCall,
  RemoteCaller,
  ResponderEvent,
  RpcResponder,
} from '../../../src/core/rpc/responder.ts'
import type { Recorder } from '../../support/recorder.ts'
import { bodyOf, connection, reply, request } from '../../support/samples.ts'
import type { Wakeable } from '../../support/timed.ts'
import { Scene } from './responder-scene.ts'

function scene(): {
  responder: RpcResponder & Wakeable
  out: Recorder<ResponderEvent>
  caller: RemoteCaller
  whole: Scene
} {
  const whole = new Scene()
  return { ...whole, whole }
}

/** The only call that was told since the last time. Its handler begins. */
function onlyCall(out: Recorder<ResponderEvent>, responder?: RpcResponder): IncomingCall {
  const calls = out.toldOf('call')
  if (calls.length !== 1 || calls[0] === undefined) throw new Error(`${calls.length} calls were told`)
  responder?.next(0)
  return calls[0].call
}

const DONE = { kind: 'done', body: bodyOf(2) } as const

test('R3: RpcResponder runs the handler of a new request and sends its reply', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  const call = onlyCall(out, responder)
  t.deepEqual(out.sent(), [])
  responder.finish(call, DONE)
  t.deepEqual(out.sentTo(), [{ to: connection(1), message: reply(1, bodyOf(2)) }])
  t.is(responder.runningCount, 0)
})

test('R3: a handler error is sent as a REJECT with its code and message', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  responder.finish(onlyCall(out), { kind: 'failed', reason: 'handler-failed', code: 'E_X', text: 'broken' })
  t.deepEqual(out.sent(), [
    { kind: 'reject', sequence: 1, reason: 'handler-failed', code: 'E_X', text: 'broken' },
  ])
})

test("R3: a reply goes to the caller's new connection if it reconnected while the handler ran", (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  const call = onlyCall(out, responder)
  responder.reconnected(0, caller, connection(2))
  responder.finish(call, DONE)
  t.deepEqual(
    out.sentTo().map(({ to }) => to),
    [connection(2)],
  )
})

test('R4: a retry of a running call does not start the handler again, and one reply is sent', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  const call = onlyCall(out, responder)
  responder.receive(10, caller, request(1, { attempt: 2 }))
  t.deepEqual([out.told(), out.sent()], [[], []])
  responder.finish(call, DONE)
  t.is(out.sent().length, 1)
})

test('R5: a retry of a finished call gets the cached reply', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  responder.finish(onlyCall(out), DONE)
  out.sent()
  responder.receive(10, caller, request(1, { attempt: 2 }))
  t.deepEqual(out.told(), [])
  t.deepEqual(out.sent(), [reply(1, bodyOf(2))])
})

test('R5: a retry of a failed call gets the cached REJECT', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  responder.finish(onlyCall(out), { kind: 'failed', reason: 'handler-failed', code: '', text: 'broken' })
  const [first] = out.sent()
  responder.receive(10, caller, request(1, { attempt: 2 }))
  t.deepEqual(out.sent(), [first])
  t.deepEqual(out.told(), [])
})

test('R5: a retry of a finished call that the caller has already settled is rejected as forgotten', (t) => {
  const { responder, out, caller } = scene()
  for (const sequence of [1, 2]) {
    responder.receive(0, caller, request(sequence))
    if (sequence === 1) responder.finish(onlyCall(out), DONE)
  }
  responder.receive(0, caller, request(3, { floor: 3 }))
  out.sent()
  out.told()
  responder.receive(10, caller, request(1))
  t.deepEqual(
    out.sentOf('reject').map(({ sequence, reason }) => [sequence, reason]),
    [[1, 'forgotten']],
  )
  responder.receive(10, caller, request(2))
  t.deepEqual([out.sent(), out.told()], [[], []], 'it still runs')
})

test('R7: a request rejected as unknown-verb or expired runs no handler, and its number can be retried', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1, { verb: 'sing' }))
  responder.receive(5, caller, request(2, { deadlineAt: 5 }))
  t.deepEqual(
    out.sentOf('reject').map(({ reason }) => reason),
    ['unknown-verb', 'expired'],
  )
  t.deepEqual(out.told(), [])
  responder.receive(6, caller, request(2, { deadlineAt: 100, attempt: 2 }))
  t.is(onlyCall(out).sequence, 2)
  responder.receive(6, caller, request(1))
  t.is(onlyCall(out).sequence, 1)
})

test('R7, J2: a forbidden verb is rejected as not-allowed before the handler lookup, and can be retried later', (t) => {
  const { responder, out, caller } = scene()
  caller.allows = (verb) => verb === 'note'
  for (const verb of ['greet', 'unknown']) {
    responder.receive(0, caller, request(1, { verb }))
    t.like(out.sent(), [{ kind: 'reject', sequence: 1, reason: 'not-allowed' }])
    t.false(responder.isWanted(0, caller, request(2, { verb }), 1))
    t.like(out.sent(), [{ kind: 'reject', sequence: 2, reason: 'not-allowed' }])
  }
  responder.receive(2_000_000, caller, request(1))
  t.like(out.sent(), [{ reason: 'expired' }])
  t.deepEqual(out.told(), [])
  caller.allows = () => true
  responder.receive(0, caller, request(1))
  const call = onlyCall(out, responder)
  // What ran is answered again, whatever the rules are by then.
  caller.allows = () => false
  responder.finish(call, DONE)
  responder.receive(0, caller, request(1))
  t.deepEqual(
    out.sent().map(({ kind }) => kind),
    ['reply', 'reply'],
  )
})

test('R7: rejected requests leave no timer in RpcResponder', (t) => {
  const { responder, caller } = scene()
  responder.receive(5, caller, request(1, { deadlineAt: 5 }))
  responder.receive(5, caller, request(2, { verb: 'sing' }))
  t.is(responder.deadline, Number.POSITIVE_INFINITY)
})

test('R7: a duplicate of a rejected request is rejected with the same reason, not as forgotten', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1, { verb: 'sing' }))
  responder.receive(0, caller, request(1, { verb: 'sing' }))
  t.deepEqual(
    out.sentOf('reject').map(({ reason }) => reason),
    ['unknown-verb', 'unknown-verb'],
  )
})

test('R7: a caller with 16,384 unfinished calls is rejected as overloaded, but other callers are not', (t) => {
  const { responder, out, caller, whole } = scene()
  for (let sequence = 1; sequence <= MAX_ITEMS_PER_CALLER; sequence += 1) {
    responder.receive(0, caller, request(sequence))
  }
  const [first] = out.toldOf('call')
  responder.receive(0, caller, request(MAX_ITEMS_PER_CALLER + 1))
  t.deepEqual(
    out.sentOf('reject').map(({ reason }) => reason),
    ['overloaded'],
  )
  const other = whole.meet()
  responder.receive(0, other, request(1))
  t.is(onlyCall(out).caller, other)
  if (first !== undefined) responder.finish(first.call, DONE)
  responder.receive(0, caller, request(MAX_ITEMS_PER_CALLER + 1, { attempt: 2 }))
  t.is(onlyCall(out).sequence, MAX_ITEMS_PER_CALLER + 1)
})

test('R7: unfinished calls of all callers share 256 MiB, and beyond that each caller has 8 MiB', (t) => {
  const { responder, out, caller, whole } = scene()
  const body = bodyOf(256 * 1024)
  const refusedOf = (who, count) => {
    for (let sequence = 1; sequence <= count; sequence += 1)
      responder.receive(0, who, request(sequence, { body }))
    return out.sentOf('reject').map(({ sequence, reason }) => [sequence, reason])
  }
  t.deepEqual(refusedOf(caller, 1025), [[1025, 'overloaded']])
  t.deepEqual(refusedOf(whole.meet(), 33), [[33, 'overloaded']])
})

test("R7: internal zmqnet.* verbs are accepted even if user calls have used up the caller's quota", (t) => {
  const { responder, out, caller, whole } = scene()
  whole.verbs.push('zmqnet.channel')
  whole.receive(1, MAX_ITEMS_PER_CALLER + 1)
  responder.receive(0, caller, request(MAX_ITEMS_PER_CALLER + 2, { verb: 'zmqnet.channel' }))
  t.deepEqual(
    out.sentOf('reject').map(({ sequence }) => sequence),
    [MAX_ITEMS_PER_CALLER + 1],
  )
})

test('R7: a delayed request is still accepted after thousands of later requests were rejected', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  for (let sequence = 3; sequence < 5000; sequence += 1)
    responder.receive(0, caller, request(sequence, { verb: 'unknown' }))
  responder.receive(0, caller, request(5000))
  responder.receive(0, caller, request(2))
  t.deepEqual(
    out.toldOf('call').map(({ call }) => call.sequence),
    [1, 5000, 2],
  )
})

test('R8: all cached replies are resent when their caller reconnects', (t) => {
  const { responder, out, caller } = scene()
  for (const sequence of [1, 2]) {
    responder.receive(0, caller, request(sequence))
    responder.finish(onlyCall(out), DONE)
  }
  out.sent()
  responder.reconnected(0, caller, connection(2))
  t.deepEqual(out.sentTo(), [
    { to: connection(2), message: reply(1, bodyOf(2)) },
    { to: connection(2), message: reply(2, bodyOf(2)) },
  ])
})

test('R8: a reply for a disconnected caller is cached and sent when it reconnects', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  caller.connection = undefined
  responder.finish(onlyCall(out), DONE)
  t.deepEqual(out.sent(), [])
  responder.reconnected(0, caller, connection(2))
  t.deepEqual(out.sent(), [reply(1, bodyOf(2))])
})

test('R9: a repeated CANCEL aborts a running handler once, and its reply is still sent', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  const call = onlyCall(out, responder)
  responder.cancel(caller, 1)
  responder.cancel(caller, 1)
  responder.cancel(caller, 7)
  t.deepEqual(out.told(), [{ kind: 'call-aborted', call, reason: 'cancelled' }])
  responder.finish(call, DONE)
  t.is(out.sent().length, 1)
})

test('a running call is aborted at its deadline, and its late reply is still sent', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1, { deadlineAt: 50 }))
  const call = onlyCall(out, responder)
  responder.wake(49)
  t.is(responder.deadline, 50)
  t.deepEqual(out.told(), [], 'too early')
  responder.wake(50)
  t.deepEqual(out.told(), [{ kind: 'call-aborted', call, reason: 'expired' }])
  t.is(responder.deadline, Number.POSITIVE_INFINITY)
  t.is(responder.runningCount, 1)
  responder.finish(call, DONE)
  t.is(out.sent().length, 1)
})

test('RpcResponder sets no timer for a request with an infinite deadline', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1, { deadlineAt: Number.POSITIVE_INFINITY }))
  t.is(responder.deadline, Number.POSITIVE_INFINITY)
  t.is(onlyCall(out).sequence, 1)
})

test('RpcResponder cancels the timer of a call that finishes before its deadline', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1, { deadlineAt: 50 }))
  responder.finish(onlyCall(out), DONE)
  t.is(responder.deadline, Number.POSITIVE_INFINITY)
})

test('X2: a draining RpcResponder rejects new requests with "closing", but still answers retries', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  responder.finish(onlyCall(out), DONE)
  responder.receive(0, caller, request(2))
  const running = onlyCall(out, responder)
  out.sent()
  responder.drain()
  responder.receive(1, caller, request(1, { attempt: 2 }))
  responder.receive(1, caller, request(2, { attempt: 2 }))
  t.deepEqual(out.sent(), [reply(1, bodyOf(2))])
  responder.receive(1, caller, request(3))
  t.deepEqual(
    out.sentOf('reject').map(({ reason }) => reason),
    ['closing'],
  )
  responder.finish(running, DONE)
  t.is(out.sent().length, 1)
})

test('RpcResponder.abortAll aborts each running call, except one that was already canceled', (t) => {
  const { responder, out, caller, whole } = scene()
  responder.receive(0, caller, request(1))
  responder.receive(0, caller, request(2))
  whole.begin()
  responder.cancel(caller, 1)
  out.told()
  responder.abortAll([caller])
  t.deepEqual(
    out.toldOf('call-aborted').map(({ call, reason }) => [call.sequence, reason]),
    [[2, 'closing']],
  )
})

test('a second RpcResponder.finish for the same call is ignored', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1))
  const call = onlyCall(out, responder)
  responder.finish(call, DONE)
  responder.finish(call, { kind: 'failed', reason: 'handler-failed', code: '', text: 'late' })
  t.is(out.sent().length, 1)
  t.is(responder.runningCount, 0)
  responder.receive(0, caller, request(1, { attempt: 2 }))
  t.deepEqual(out.sent(), [reply(1, bodyOf(2))])
})

test('V8: a queued call is rejected as expired shortly before its deadline, so that the REJECT arrives in time', (t) => {
  const { responder, out, caller } = scene()
  responder.receive(0, caller, request(1, { deadlineAt: 1000 }))
  responder.wake(949)
  t.deepEqual(out.sent(), [])
  responder.wake(950)
  t.like(out.sent(), [{ kind: 'reject', reason: 'expired' }])
})
