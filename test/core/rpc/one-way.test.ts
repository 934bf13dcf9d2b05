/** What is special about one-way messages: receipts, at both ends. Everything else is as for requests. */

import test from 'ava'
import { seededRandom } from '../../../src/base/random.ts'
import { RpcCaller } from '../../../src/core/rpc/caller.ts'
import type { OperationOutcome } from '../../../src/core/rpc/pending-request.ts'
import type { Ack } from '../../../src/core/wire/messages.ts'
import { byName, callee } from '../../support/by-name.ts'
import { Recorder, withOutcomes } from '../../support/recorder.ts'
import { incarnation, order, reject, request, send } from '../../support/samples.ts'
import { timed } from '../../support/timed.ts'
import { Scene } from './responder-scene.ts'

const SESSION = { incarnation: incarnation(1), window: 1 }

function open(count: number) {
  const out = new Recorder<OperationOutcome>()
  const caller = byName(
    timed((timers) => withOutcomes(new RpcCaller(timers, seededRandom(1), () => 1250, out as never), out)),
    { bravo: callee('bravo') },
  )
  caller.linkOpened(0, 'bravo', SESSION)
  for (let each = 0; each < count; each += 1) caller.start(0, 'bravo', order({ kind: 'send', retries: 0 }))
  const outcomes = (): string[] =>
    out
      .told()
      .filter(({ kind }) => kind !== 'peer-closing')
      .map((event) => {
        return `${event.operation.sequence} ${event.kind === 'done' ? 'delivered' : event.failure.kind}`
      })
  return { caller, out, outcomes }
}

function ack(...ranges: [number, number][]): Ack {
  return { kind: 'ack', ranges: ranges.map(([first, last]) => ({ first, last })) }
}

test('an ACK completes each one-way message in its ranges once, and a REJECT fails its message', (t) => {
  const { caller, outcomes } = open(6)
  caller.acknowledged(1, 'bravo', ack([2, 3], [5, 5]))
  t.deepEqual(outcomes(), ['2 delivered', '3 delivered', '5 delivered'])
  caller.acknowledged(2, 'bravo', ack([1, 5]))
  caller.receive(2, 'bravo', reject(6))
  t.deepEqual(outcomes(), ['1 delivered', '4 delivered', '6 rejected'])
  t.is(caller.deadline, Number.POSITIVE_INFINITY)
})

test('an ACK with a huge range completes neither a request nor a one-way message that was never sent', (t) => {
  const { caller, out, outcomes } = open(1)
  caller.start(0, 'bravo', order())
  caller.unsent(1, 'bravo', out.sentOf('send')[0] ?? send(1), 'expired')
  caller.acknowledged(1, 'bravo', ack([1, 2 ** 53 - 1]))
  t.deepEqual(outcomes(), [])
})

test('O2: an unacknowledged one-way message is resent after a reconnect, and fails after a restart', (t) => {
  const { caller, out, outcomes } = open(2)
  out.sent()
  caller.acknowledged(1, 'bravo', ack([1, 1]))
  caller.linkClosed(2, 'bravo')
  caller.linkOpened(3, 'bravo', { ...SESSION })
  t.deepEqual(
    out.sentOf('send').map(({ sequence }) => sequence),
    [2],
  )
  caller.linkOpened(4, 'bravo', { ...SESSION, window: 2 })
  t.deepEqual(outcomes(), ['1 delivered', '2 restarted'])
})

test('X5: when a peer shuts down, the one-way messages that it accepted are delivered, and the rest rejected', (t) => {
  const { caller, outcomes } = open(3)
  caller.stopped(10, 'bravo', { from: 1, ranges: [{ first: 2, last: 2 }] })
  t.deepEqual(outcomes(), ['1 rejected', '2 delivered', '3 rejected'])
})

test('O4: an ACK lists exactly the one-way messages received since the previous ACK', (t) => {
  const { responder, caller, out } = new Scene()
  const receive = (...sequences: number[]): [number, number][] => {
    for (const sequence of sequences) responder.receive(0, caller, send(sequence, { verb: 'greet' }))
    responder.confirm(caller)
    return out.sentOf('ack').flatMap(({ ranges }) => ranges.map(({ first, last }) => [first, last]))
  }
  t.deepEqual(receive(1, 2, 3), [[1, 3]])
  t.deepEqual(receive(), [])
  t.deepEqual(receive(4, 7, 8, 2), [
    [4, 4],
    [7, 8],
    [2, 2],
  ])
  const odd = Array.from({ length: 1000 }, (_, index) => 101 + 2 * index)
  t.is(receive(...odd).length, 1000, 'however many were refused in between')
  t.is(out.toldOf('call').length, 1006, 'each was handled once')
})

test('O10: a one-way message far below the dedupe window is not acknowledged', (t) => {
  const { responder, caller, out } = new Scene()
  responder.receive(0, caller, send(1_000_000, { verb: 'greet' }))
  responder.confirm(caller)
  out.sent()
  responder.receive(0, caller, send(5, { verb: 'greet' }))
  responder.confirm(caller)
  t.deepEqual(out.sent(), [])
})

test('a one-way message is dispatched without queuing, and a handler error is not sent to its sender', (t) => {
  const { responder, caller, out } = new Scene()
  responder.receive(0, caller, request(1))
  responder.receive(0, caller, send(2, { verb: 'greet' }))
  const calls = out.toldOf('call').map(({ call }) => call)
  t.deepEqual(
    calls.map(({ waitsSince }) => waitsSince),
    [0, undefined],
  )
  responder.forget(caller)
  t.deepEqual(out.toldOf('call-aborted'), [], 'its sender need not wait for it')
  out.sent()
  for (const call of calls)
    responder.finish(call, { kind: 'failed', reason: 'handler-failed', code: '', text: '' })
  t.deepEqual(out.sent(), [])
  t.is(responder.runningCount, 0)
})
