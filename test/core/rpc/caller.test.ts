/**
 * The asking side of requests as a script: attempts, pauses, deadlines, the budget, answers. What a link does
 * to it is in caller-link.test.ts.
 */

import test from 'ava'
import type { Random } from '../../../src/base/random.ts'
import { type CallerEvent, RpcCaller } from '../../../src/core/rpc/caller.ts'
import type { PeerOperations } from '../../../src/core/rpc/pending-request.ts'
import { type OperationOutcome, RECORD_BYTES } from '../../../src/core/rpc/pending-request.ts'
import { type ByName, byName, callee, roomForPeer } from '../../support/by-name.ts'
import { Recorder, withOutcomes } from '../../support/recorder.ts'
import { bodyOf, connection, incarnation, order, reject, reply } from '../../support/samples.ts'
import { timed, type Wakeable } from '../../support/timed.ts'

type NamedCaller = ByName<RpcCaller & Wakeable, PeerOperations>

const LIFELESS_MS = 1250
const SESSION = { incarnation: incarnation(1), window: 1 }

/** A caller whose pauses are the longest, and whose link to bravo is open from time 0. */
function open(callees: Readonly<Record<string, PeerOperations>> = { bravo: callee('bravo') }): {
  caller: NamedCaller
  out: Recorder<CallerEvent | OperationOutcome>
} {
  const out = new Recorder<CallerEvent | OperationOutcome>()
  const longest: Random = { next: () => 1, below: (bound) => bound - 1 }
  const caller = byName(
    timed((timers) => withOutcomes(new RpcCaller(timers, longest, () => LIFELESS_MS, out), out)),
    callees,
  )
  caller.linkOpened(0, 'bravo', SESSION)
  return { caller, out }
}

/** Wakes the caller at each of its deadlines up to `until`. */
function run(caller: NamedCaller, until: number): void {
  while (caller.deadline <= until) caller.wake(caller.deadline)
}

test('R1: requests to a callee are numbered from 1, and a retry keeps its number', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order())
  caller.start(0, 'bravo', order())
  run(caller, 2600)
  t.deepEqual(
    out.sentOf('request').map(({ sequence, attempt }) => [sequence, attempt]),
    [
      [1, 1],
      [2, 1],
      [1, 2],
      [2, 2],
    ],
  )
  t.is(out.toldOf('request-retried').length, 2)
})

test('R1: RpcCaller keeps separate sequence numbers for each callee', (t) => {
  const { caller, out } = open({ bravo: callee('bravo'), charlie: callee('charlie', 2) })
  caller.linkOpened(0, 'charlie', SESSION)
  caller.start(0, 'bravo', order())
  caller.start(0, 'charlie', order())
  t.deepEqual(
    out.sentTo().map(({ to, message }) => [to, message.kind === 'request' ? message.sequence : 0]),
    [
      [connection(1), 1],
      [connection(2), 1],
    ],
  )
})

test('R2: with few pending requests, the floor field of a request is the oldest pending sequence number', (t) => {
  const { caller, out } = open()
  const floors: number[] = []
  for (let sequence = 1; sequence <= 200; sequence += 1) {
    caller.start(0, 'bravo', order())
    const [sent] = out.sentOf('request')
    floors.push(sent?.floor ?? 0)
    t.true((sent?.floor ?? 0) <= Math.max(1, sequence - 1), `${sent?.floor} at ${sequence}`)
    if (sequence > 1) caller.receive(0, 'bravo', reply(sequence - 1))
  }
  t.is(floors[0], 1)
  t.is(floors[199], 199, 'number 199 waited when 200 was made')
})

test('R2: with many pending requests, the floor field trails the oldest pending sequence number by at most 64', (t) => {
  const { caller, out } = open()
  const waiting = 100
  for (let sequence = 1; sequence <= 500; sequence += 1) {
    caller.start(0, 'bravo', order())
    const [sent] = out.sentOf('request')
    const oldest = Math.max(1, sequence - waiting)
    const floor = sent?.floor ?? 0
    t.true(floor <= oldest && floor > oldest - 65, `${floor} at ${sequence}`)
    if (sequence > waiting) caller.receive(0, 'bravo', reply(sequence - waiting))
  }
})

test('RpcCaller retries a request after each attempt timeout, with exponential backoff', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order({ timeoutMs: 1000, deadlineAt: 60_000 }))
  const seen: number[][] = []
  for (let now = 0; now <= 6000; now = Math.max(now + 1, caller.deadline)) {
    if (now > 6000) break
    caller.wake(now)
    for (const sent of out.sentOf('request')) seen.push([now, sent.attempt])
  }
  t.deepEqual(seen, [
    [0, 1],
    [1050, 2],
    [2150, 3],
    [3350, 4],
  ])
  t.is(caller.pendingCount, 0)
})

test('a request fails with timeout when its last attempt times out', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order({ timeoutMs: 1000, retries: 0, deadlineAt: 60_000 }))
  run(caller, 999)
  t.is(out.toldOf('failed').length, 0)
  run(caller, 1000)
  t.deepEqual(
    out.toldOf('failed').map((event) => [event.failure.kind, event.now]),
    [['timeout', 1000]],
  )
})

test('a request fails at its deadline, even during an attempt or a backoff', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order({ timeoutMs: 1000, deadlineAt: 700 }))
  caller.start(0, 'bravo', order({ timeoutMs: 1000, deadlineAt: 1020 }))
  run(caller, 5000)
  t.deepEqual(
    out.toldOf('failed').map((event) => event.now),
    [700, 1020],
  )
})

test('a request whose deadline has already passed fails with timeout at the next timer wakeup', (t) => {
  const { caller, out } = open()
  caller.start(500, 'bravo', order({ deadlineAt: 400 }))
  t.is(caller.deadline, 400)
  caller.wake(500)
  t.deepEqual(
    out.toldOf('failed').map((event) => event.failure.kind),
    ['timeout'],
  )
})

test('the retry budget limits n requests to an unresponsive callee to 1.09 n + 3 transmissions', (t) => {
  const { caller, out } = open()
  let sent = 0
  for (let count = 1; count <= 300; count += 1) {
    caller.start(count, 'bravo', order({ timeoutMs: 1000, retries: 20, deadlineAt: count + 60_000 }))
  }
  for (; caller.deadline < 100_000; ) {
    caller.wake(caller.deadline)
    sent += out.sentOf('request').length
  }
  t.is(caller.pendingCount, 0)
  t.true(sent <= 300 * 1.09 + 3 + 1e-9, `${sent}`)
  t.true(sent > 300, 'the budget is used')
})

test('a retry is skipped if the retry budget is empty, and a late reply still completes the request', (t) => {
  const { caller, out } = open()
  for (let count = 0; count < 4; count += 1) caller.start(0, 'bravo', order({ deadlineAt: 60_000 }))
  out.sent()
  run(caller, 2500 + 50)
  const retried = out.sentOf('request').map(({ sequence }) => sequence)
  t.is(new Set(retried).size, 3)
  const left = [1, 2, 3, 4].find((sequence) => !retried.includes(sequence)) ?? 0
  caller.receive(2600, 'bravo', reply(left))
  t.deepEqual(
    out.toldOf('done').map((event) => event.operation.sequence),
    [left],
  )
})

test('every reply refills the retry budget, even a duplicate for a settled request', (t) => {
  const { caller, out } = open()
  for (let count = 0; count < 5; count += 1) caller.start(0, 'bravo', order({ deadlineAt: 60_000 }))
  caller.receive(0, 'bravo', reply(5))
  caller.receive(0, 'bravo', reply(5))
  out.sent()
  run(caller, 2550)
  t.is(out.sentOf('request').length, 3, 'the bucket was full at 3')
  caller.receive(2600, 'bravo', reply(5))
  run(caller, 5100)
  t.is(out.sentOf('request').length, 1)
})

test('R18: a REPLY completes its request and cancels the retry timer', (t) => {
  const { caller, out } = open()
  const outcomes: OperationOutcome[] = []
  caller.start(0, 'bravo', order({ settle: (outcome) => outcomes.push(outcome) }))
  t.true(caller.receive(7, 'bravo', reply(1, bodyOf(3))))
  const [done] = out.toldOf('done')
  t.deepEqual(outcomes, [done])
  t.is(done?.now, 7)
  t.is(done?.body?.bytes.length, 3)
  t.is(caller.deadline, Number.POSITIVE_INFINITY)
  t.is(caller.pendingCount, 0)
})

test('R18: a REJECT fails its request with the given reason', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order())
  const message = reject(1, { reason: 'overloaded' })
  caller.receive(7, 'bravo', message)
  t.deepEqual(
    out.toldOf('failed').map((event) => event.failure),
    [{ kind: 'rejected', reject: message }],
  )
})

test('RpcCaller.receive ignores a reply to a settled request, and returns false for an unknown sequence number', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order())
  caller.receive(1, 'bravo', reply(1))
  out.told()
  t.true(caller.receive(2, 'bravo', reply(1)))
  t.true(caller.receive(2, 'bravo', reject(1)))
  t.false(caller.receive(2, 'bravo', reply(2)))
  t.deepEqual(out.told(), [])
})

test('canceling a sent request twice sends one CANCEL and fails it once as aborted', (t) => {
  const { caller, out } = open()
  const ask = caller.start(0, 'bravo', order())
  out.sent()
  caller.cancel(5, ask)
  caller.cancel(6, ask)
  t.deepEqual(out.sent(), [{ kind: 'cancel', sequence: 1 }])
  t.deepEqual(
    out.toldOf('failed').map((event) => event.failure),
    [{ kind: 'aborted', sent: true }],
  )
  t.is(caller.deadline, Number.POSITIVE_INFINITY)
})

test('canceling a request during its backoff sends CANCEL and stops the retries', (t) => {
  const { caller, out } = open()
  const ask = caller.start(0, 'bravo', order())
  run(caller, 2500)
  out.sent()
  caller.cancel(2510, ask)
  t.deepEqual(out.sent(), [{ kind: 'cancel', sequence: 1 }])
  run(caller, 60_000)
  t.deepEqual(out.sent(), [])
  t.is(out.toldOf('failed').length, 1)
})

test('canceling a request that was never sent sends no CANCEL, and reports sent: false', (t) => {
  const { caller, out } = open()
  caller.linkClosed(0, 'bravo')
  const ask = caller.start(0, 'bravo', order())
  caller.cancel(1, ask)
  t.deepEqual(out.sent(), [])
  t.deepEqual(
    out.toldOf('failed').map((event) => event.failure),
    [{ kind: 'aborted', sent: false }],
  )
})

test('a request beyond the peer\'s quota fails immediately with "full", and uses no sequence number', (t) => {
  const { caller, out } = open({ bravo: callee('bravo', 1, roomForPeer(3 * (RECORD_BYTES + 1000))) })
  const body = bodyOf(1000)
  for (let count = 0; count < 4; count += 1) caller.start(0, 'bravo', order({ body }))
  const [failed, ...others] = out.toldOf('failed')
  t.like(failed?.failure, { kind: 'full', fullness: { items: 3, bytes: 3 * (RECORD_BYTES + 1000) } })
  t.deepEqual(others, [])
  t.is(out.sentOf('request').length, 3)
  caller.receive(0, 'bravo', reply(1))
  caller.start(0, 'bravo', order({ body }))
  t.deepEqual(
    out.sentOf('request').map(({ sequence }) => sequence),
    [4],
    'an answer makes room',
  )
})

test('RpcCaller.close fails each pending request once, and reports whether it was sent', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order())
  caller.linkClosed(0, 'bravo')
  caller.start(0, 'bravo', order())
  caller.close(5, 'bravo')
  caller.close(6, 'bravo')
  t.deepEqual(
    out.toldOf('failed').map((event) => event.failure),
    [
      { kind: 'closed', sent: true },
      { kind: 'closed', sent: false },
    ],
  )
  t.is(caller.deadline, Number.POSITIVE_INFINITY)
})

test('RpcCaller has no timer without requests, and an early wakeup has no effect', (t) => {
  const { caller, out } = open()
  t.is(caller.deadline, Number.POSITIVE_INFINITY)
  caller.wake(1_000_000)
  caller.start(0, 'bravo', order())
  out.sent()
  t.is(caller.deadline, 2500)
  caller.wake(2499)
  t.deepEqual([out.sent(), out.told(), caller.deadline], [[], [], 2500])
})

test('progress of a body transfer restarts the attempt timeout, but does not extend the deadline', (t) => {
  const { caller, out } = open()
  const ask = caller.start(0, 'bravo', order({ timeoutMs: 1000, retries: 0, deadlineAt: 3000 }))
  for (const at of [900, 1800, 2700]) {
    run(caller, at)
    t.is(caller.progressed(at, 'bravo', 1), ask)
  }
  t.is(caller.deadline, 3000)
  out.told()
  run(caller, 3000)
  t.deepEqual(
    out.toldOf('failed').map(({ failure }) => failure.kind),
    ['timeout'],
  )
  t.is(caller.progressed(3001, 'bravo', 1), undefined)
})

test('progress of a body transfer during a backoff cancels the scheduled retry', (t) => {
  const { caller, out } = open()
  caller.start(0, 'bravo', order({ timeoutMs: 1000, deadlineAt: 60_000 }))
  caller.wake(1000)
  caller.progressed(1010, 'bravo', 1)
  t.is(caller.deadline, 2010)
  t.is(out.sentOf('request').length, 1)
})

test('RpcCaller.expects distinguishes settled, pending and unknown sequence numbers', (t) => {
  const { caller } = open()
  caller.start(0, 'bravo', order())
  caller.start(0, 'bravo', order())
  caller.receive(1, 'bravo', reply(1))
  t.deepEqual(
    [1, 2, 3].map((sequence) => caller.expects('bravo', sequence)),
    ['no', 'yes', 'unknown'],
  )
})
