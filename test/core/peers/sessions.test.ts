/**
 * The answering side of connections as a script: who is taken, who takes over, who is forgotten.
 */

import test from 'ava'
import { type InboundSession, MAX_CLIENTS, SESSION_IDLE_MS } from '../../../src/core/peers/sessions.ts'
import type { Hello } from '../../../src/core/wire/messages.ts'
import { connection, hello, incarnation } from '../../support/samples.ts'
import { challenged, NEW, OLD, run, scene, THIRD, told } from '../../support/sessions-scene.ts'

test('S8: a HELLO from another network is refused, and leaves no session or timer', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, hello({ network: 'other' }))
  t.deepEqual(
    out.sentTo().map(({ to, message }) => [to, message.kind]),
    [[OLD, 'refuse']],
  )
  t.deepEqual(told(out), [['hello-refused', OLD]])
  t.is(sessions.size, 0)
  t.is(sessions.deadline, Number.POSITIVE_INFINITY)
})

test('S9: a valid HELLO opens a session, and a duplicate repeats the event without a second session', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  t.is(sessions.get(OLD)?.name, 'bravo')
  sessions.hello(5, OLD, run(1))
  t.deepEqual(told(out), [
    ['session-opened', OLD],
    ['session-opened', OLD],
  ])
  t.is(sessions.size, 1)
})

test('S9: a HELLO with another incarnation, role or name on an open session is refused as malformed', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  out.told()
  for (const other of [run(2), hello({ role: 'client' }), hello({ role: 'client', name: 'x' })]) {
    sessions.hello(1, OLD, other)
    t.deepEqual(
      out.sentOf('refuse').map(({ reason }) => reason),
      ['malformed'],
    )
  }
  t.is(sessions.get(OLD)?.hello.incarnation, incarnation(1))
})

test('S10: a HELLO of the same incarnation on a new connection replaces its old session', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  sessions.hello(1, NEW, run(1))
  t.deepEqual(told(out), [
    ['session-opened', OLD],
    ['session-closed', OLD],
    ['session-opened', NEW],
  ])
  t.is(sessions.get(OLD), undefined)
  t.is(sessions.size, 1)
})

test("S10: a node's discovery HELLO, without an expected name, is answered and keeps its existing session", (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  sessions.hello(1, NEW, hello({ expects: '' }))
  t.deepEqual(told(out), [
    ['session-opened', OLD],
    ['search-answered', NEW],
  ])
  t.deepEqual([sessions.get(OLD)?.name, sessions.get(NEW)], ['bravo', undefined])
})

test("S10: a client's Hello without an expected name replaces its session", (t) => {
  const { sessions } = scene()
  for (const each of [OLD, NEW])
    sessions.hello(0, each, hello({ role: 'client', name: 'script', expects: '' }))
  t.deepEqual([sessions.get(OLD), sessions.get(NEW)?.name], [undefined, 'script'])
})

test("S8: a client's HELLO with the name of a member is refused", (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  sessions.hello(1, NEW, hello({ role: 'client', incarnation: incarnation(7) }))
  t.deepEqual(told(out), [
    ['session-opened', OLD],
    ['hello-refused', NEW],
  ])
  t.is(sessions.size, 1)
})

test('beyond 16,384 clients, a client is refused with too-many-sessions, but a member is still admitted', (t) => {
  const { sessions, out } = scene()
  const client = (number: number): Hello => hello({ role: 'client', name: `client-${number}` })
  for (let number = 1; number <= MAX_CLIENTS; number += 1)
    sessions.hello(0, connection(number), client(number))
  out.told()
  const late = connection(MAX_CLIENTS + 1)
  sessions.hello(0, late, client(MAX_CLIENTS + 1))
  t.deepEqual(
    out.sentOf('refuse').map(({ reason }) => reason),
    ['too-many-sessions'],
  )
  sessions.hello(0, connection(MAX_CLIENTS + 2), run(1))
  t.is(sessions.get(connection(MAX_CLIENTS + 2))?.name, 'bravo')
  sessions.gone(1, OLD)
  sessions.hello(2, late, client(MAX_CLIENTS + 1))
  t.is(sessions.size, 16_385)
})

test('clients are refused before file descriptors run out, with a message that suggests ulimit -n', (t) => {
  let limit = 1024
  const { sessions, out } = scene({ descriptorLimit: () => limit })
  const greet = (number: number): void =>
    sessions.hello(0, connection(number), hello({ role: 'client', name: `client-${number}` }))
  sessions.hello(0, OLD, run(1))
  for (let number = 101; number <= 1069; number += 1) greet(number)
  const [refusal, ...others] = out.sentOf('refuse')
  t.deepEqual(others, [])
  t.is(refusal?.reason, 'too-many-sessions')
  t.regex(refusal?.text ?? '', /serves 968 clients, and its process may open only 1024 files; .*ulimit -n/)
  limit = 2048
  greet(1069)
  t.is(sessions.size, 970)
})

test('client HELLOs that wait on a name conflict cannot fill the slots reserved for members', (t) => {
  const { sessions, out } = scene()
  const client = (number: number): Hello =>
    hello({ role: 'client', name: 'x', incarnation: incarnation(number) })
  sessions.hello(0, connection(1), run(1))
  sessions.hello(0, connection(2), client(1))
  for (let number = 2; number <= 193; number += 1) sessions.hello(0, connection(1 + number), client(number))
  t.is(out.sentOf('refuse').length, 0)
  sessions.hello(0, connection(998), client(998))
  t.is(out.sentOf('refuse').length, 1)
  sessions.hello(0, connection(999), run(999))
  t.is(out.sentOf('refuse').length, 0)
})

test('a HELLO is refused with too-many-sessions while 256 others wait on a name conflict', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  for (let number = 2; number <= 257; number += 1) sessions.hello(0, connection(number), run(number))
  t.is(out.sentOf('refuse').length, 0)
  sessions.hello(0, connection(999), run(999))
  t.deepEqual(
    out.sentOf('refuse').map(({ reason }) => reason),
    ['too-many-sessions'],
  )
})

test('S14: a session is closed after 30 s without a message, and each message extends it', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  sessions.hello(0, NEW, hello({ role: 'client', name: 'x' }))
  out.told()
  const heard = sessions.get(OLD)
  if (heard !== undefined) sessions.heard(20_000, heard)
  sessions.wake(SESSION_IDLE_MS - 1)
  t.deepEqual(told(out), [])
  sessions.wake(SESSION_IDLE_MS)
  t.deepEqual(told(out), [['session-closed', NEW]])
  t.is(sessions.deadline, 50_000)
  sessions.wake(50_000)
  t.deepEqual(told(out), [['session-closed', OLD]])
  t.is(sessions.deadline, Number.POSITIVE_INFINITY)
})

test('S14: after GOODBYE, a session is closed 2 s after its last message', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  const session = sessions.get(OLD) as InboundSession
  sessions.leaving(100, session)
  sessions.heard(1500, session)
  sessions.wake(2100)
  t.is(sessions.size, 1)
  sessions.wake(3499)
  t.is(sessions.size, 1)
  sessions.wake(3500)
  t.is(sessions.size, 0)
  t.deepEqual(told(out).at(-1), ['session-closed', OLD])
})

test('S14: session-closed is emitted once, even if the disconnect is reported twice', (t) => {
  const { sessions, out } = scene()
  sessions.hello(0, OLD, run(1))
  out.told()
  sessions.gone(1, OLD)
  sessions.gone(2, OLD)
  sessions.gone(2, THIRD)
  t.deepEqual(told(out), [['session-closed', OLD]])
  t.is(sessions.deadline, Number.POSITIVE_INFINITY)
})

test('X2: while draining, new and waiting HELLOs are refused, but not a duplicate on an open session', (t) => {
  const { sessions, out } = challenged()
  out.sent()
  sessions.drain()
  sessions.hello(200, THIRD, hello({ role: 'client', name: 'x' }))
  t.deepEqual(
    out.sentOf('refuse').map(({ reason }) => reason),
    ['closing'],
  )
  sessions.gone(300, OLD)
  t.deepEqual(
    out.sentOf('refuse').map(({ reason }) => reason),
    ['closing'],
  )
  const other = scene()
  other.sessions.hello(0, OLD, run(1))
  other.sessions.drain()
  other.sessions.hello(1, OLD, run(1))
  t.deepEqual(other.out.sentOf('refuse'), [])
})
