/**
 * Large bodies between cores, without sockets: what a machine has seen or would refuse is not sent again, and
 * what was confirmed is not kept.
 */

import test from 'ava'
import type { IncomingCall } from '../../src/core/rpc/responder.ts'
import type { Body } from '../../src/core/wire/messages.ts'
import { type Member, type Pair, startPair } from '../support/core-mesh.ts'
import { bodyOf, order } from '../support/samples.ts'

const LARGE: Body = bodyOf(2 * 1024 * 1024)

function ask({ mesh, alpha }: Pair, changes: Parameters<typeof order>[0] = {}): void {
  const { caller } = alpha.core.outbound
  caller.start(
    mesh.now,
    alpha.peer('bravo').operations,
    order({ body: LARGE, deadlineAt: mesh.now + 20_000, ...changes }),
  )
  mesh.settle()
}

function onlyCall(bravo: Member): IncomingCall {
  const calls = bravo.take('call')
  if (calls.length !== 1) throw new Error(`${calls.length} calls`)
  return (calls[0] as { call: IncomingCall }).call
}

function chunksOf(member: Member): number {
  return member.sent.filter(({ message }) => message.kind === 'chunk').length
}

test('K3: a retry of a large request does not resend the body while its handler is running', (t) => {
  const scene = startPair()
  ask(scene)
  const call = onlyCall(scene.bravo)
  t.is(call.message.body.bytes.length, LARGE.bytes.length)
  const before = chunksOf(scene.alpha)
  scene.mesh.pass(3000)
  t.true(scene.alpha.sent.some(({ message }) => message.kind === 'offer' && message.head.kind === 'request'))
  t.is(chunksOf(scene.alpha) - before, 0)
  t.deepEqual(scene.bravo.take('call'), [])
  scene.bravo.core.inbound.responder.finish(call, { kind: 'done', body: LARGE })
  scene.mesh.settle()
  t.is(scene.alpha.take('done').length, 1)
  t.is(scene.alpha.core.transfers.count + scene.bravo.core.transfers.count, 0)
})

test('K7: a large reply is removed from the reply cache once the caller has received all of it', (t) => {
  const scene = startPair()
  ask(scene)
  const call = onlyCall(scene.bravo)
  const { replies } = call.caller
  scene.bravo.core.inbound.responder.finish(call, { kind: 'done', body: LARGE })
  t.is(replies.count, 1)
  scene.mesh.settle()
  t.is(replies.count, 0)
  t.like(scene.alpha.take('done'), [{ operation: { attempt: 1 } }])
  t.true(scene.alpha.take('progress').some(({ direction }) => direction === 'in'))
})

test('K17: a large reply that is lost with its connection is resent after the reconnect', (t) => {
  const scene = startPair()
  ask(scene)
  const call = onlyCall(scene.bravo)
  scene.mesh.isLost = (_from, _to, message) => message.kind === 'chunk' || message.kind === 'offer'
  scene.bravo.core.inbound.responder.finish(call, { kind: 'done', body: LARGE })
  scene.mesh.settle()
  scene.mesh.cut('alpha', 'bravo')
  scene.mesh.isLost = () => false
  scene.mesh.connect('alpha', 'bravo')
  t.is(scene.alpha.take('done').length, 1)
  t.deepEqual(scene.bravo.take('call'), [], 'and nothing ran again')
})

test('K3: a large request to an unknown verb or a draining node is rejected, and leaves no transfer', (t) => {
  const scene = startPair()
  ask(scene, { verb: 'nobody' })
  t.like(scene.alpha.take('failed'), [{ failure: { kind: 'rejected', reject: { reason: 'unknown-verb' } } }])
  scene.bravo.core.drain()
  ask(scene)
  t.like(scene.alpha.take('failed'), [{ failure: { kind: 'rejected', reject: { reason: 'closing' } } }])
  t.is(scene.alpha.core.transfers.count + scene.bravo.core.transfers.count, 0)
})

test('a large request times out as not-sent if its body was only partly sent', (t) => {
  const scene = startPair()
  scene.mesh.isLost = (_from, to) => to === 'alpha'
  ask(scene, { retries: 0 })
  scene.mesh.pass(3000)
  t.like(scene.alpha.take('failed'), [{ failure: { kind: 'not-sent' } }])
})

test('K3: an OFFER in the wrong direction of a connection is a protocol violation and opens no transfer', (t) => {
  const { mesh, alpha, bravo } = startPair()
  const body = { type: 'raw', bytes: new Uint8Array(0) } as const
  const offer = { kind: 'offer', transfer: 1, totalBytes: 2_000_000, isRepeat: false } as const
  mesh.forge('alpha', 'bravo', { ...offer, head: { kind: 'reply', sequence: 1, body } })
  t.is(bravo.take('violation').length, 1)
  mesh.forgeAnswer('bravo', 'alpha', { ...offer, head: { kind: 'reply', sequence: 9, body } })
  const head = { kind: 'send', sequence: 1, expiresAt: 0, verb: 'note', body } as const
  mesh.forgeAnswer('bravo', 'alpha', { ...offer, head })
  t.deepEqual(
    alpha.take('violation').map(({ text }) => text),
    ['"bravo" sent a reply to nothing', '"bravo" sent a send on a link that this node dialled'],
  )
  t.is(alpha.core.transfers.count + bravo.core.transfers.count, 0)
})
