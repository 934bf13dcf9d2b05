/**
 * Which heartbeats of whole cores want a reply: the first and every eighth, and all of them while an answer
 * or ACK is awaited. Here the peer is heard often, so that its silence is never the reason; core-mesh.test.ts
 * has that.
 */

import test from 'ava'
import { type Pair, startPair } from '../support/core-mesh.ts'
import { NO_BODY, order } from '../support/samples.ts'

/**
 * Lets `heartbeats` heartbeats leave alpha while bravo is heard every 50 ms; gives the numbers of those that
 * want a reply.
 */
function asking({ mesh, alpha }: Pair, heartbeats: number): number[] {
  const wanted: number[] = []
  for (let count = 0; count < heartbeats; ) {
    // It does nothing but be heard.
    mesh.forge('bravo', 'alpha', { kind: 'cancel', sequence: 99 })
    for (const { message } of alpha.sent.splice(0)) {
      if (message.kind !== 'heartbeat') continue
      count += 1
      if (message.wantsReply) wanted.push(message.number)
    }
    mesh.pass(50)
  }
  return wanted
}

test('L2: without pending calls, only the first heartbeat and every eighth request a reply', (t) => {
  t.deepEqual(asking(startPair(), 24), [1, 9, 17])
})

test('L2: between idle members, only every eighth heartbeat requests a reply', (t) => {
  const { mesh, alpha } = startPair()
  mesh.pass(5000)
  alpha.sent.length = 0
  mesh.pass(60_000)
  const asked = alpha.sent.flatMap(({ message }) =>
    message.kind === 'heartbeat' && message.wantsReply ? [message.number % 8] : [],
  )
  t.deepEqual([...new Set(asked)], [1])
})

test('L2: every heartbeat requests a reply while a call is pending, and every eighth afterwards', (t) => {
  const all = startPair()
  const { mesh, alpha, bravo } = all
  const deadlineAt = mesh.now + 60_000
  alpha.core.outbound.caller.start(
    mesh.now,
    alpha.peer('bravo').operations,
    order({ timeoutMs: 60_000, deadlineAt }),
  )
  mesh.settle()
  t.deepEqual(asking(all, 7), [1, 2, 3, 4, 5, 6, 7])
  for (const { call } of bravo.take('call')) {
    bravo.core.inbound.responder.finish(call, { kind: 'done', body: NO_BODY })
  }
  mesh.settle()
  t.is(alpha.take('done').length, 1)
  t.deepEqual(asking(all, 16), [9, 17])
})

test('L2: every heartbeat requests a reply while a send awaits its ACK, until the send is canceled', (t) => {
  const all = startPair()
  const { mesh, alpha } = all
  mesh.isLost = (from, _to, { kind }) => from === 'bravo' && kind === 'ack'
  const deadlineAt = mesh.now + 60_000
  const { caller } = alpha.core.outbound
  const wanted = order({ kind: 'send', verb: 'note', timeoutMs: 60_000, deadlineAt })
  const message = caller.start(mesh.now, alpha.peer('bravo').operations, wanted)
  mesh.settle()
  t.deepEqual(asking(all, 7), [1, 2, 3, 4, 5, 6, 7])
  caller.cancel(mesh.now, message)
  t.deepEqual(asking(all, 16), [9, 17])
})
