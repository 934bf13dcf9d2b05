/** Two runs that want one name, as a script: who is asked, what defends the name, who gets it. */

import test from 'ava'
import { SESSION_IDLE_MS } from '../../../src/core/peers/sessions.ts'
import { hello, incarnation } from '../../support/samples.ts'
import { challenged, NEW, OLD, run, scene, THIRD, told } from '../../support/sessions-scene.ts'

test('S11: a HELLO for a name in use is held while the existing session is checked with a heartbeat', (t) => {
  const { sessions, out } = challenged()
  const [sent, ...others] = out.sentTo()
  t.is(sent?.to, OLD)
  t.like(sent?.message, { kind: 'heartbeat', number: 2, wantsReply: true, hearsNothing: false })
  t.deepEqual(others, [])
  t.is(sessions.deadline, 1100)
  sessions.hello(600, NEW, run(2))
  t.deepEqual([out.sent(), told(out)], [[], []], 'a Hello that is repeated meanwhile')
  t.is(sessions.deadline, 1100)
})

test('S11: a new claimant of a name is refused with name-taken if the existing session replies', (t) => {
  const { sessions, out } = challenged()
  const old = sessions.get(OLD)
  out.sent()
  if (old !== undefined) sessions.replied(old, 2)
  t.deepEqual(
    out.sentTo().map(({ to, message }) => [to, message.kind === 'refuse' && message.reason]),
    [[NEW, 'name-taken']],
  )
  t.deepEqual(told(out), [['hello-refused', NEW]])
  t.is(sessions.deadline, SESSION_IDLE_MS)
  sessions.hello(1300, NEW, run(2))
  t.deepEqual(
    out.sentTo().map(({ to }) => to),
    [OLD],
    'it may try again, and the old one is asked again',
  )
})

test('S11: stale messages of the old incarnation do not keep a new one from taking its name', (t) => {
  const { sessions, out } = challenged()
  const old = sessions.get(OLD)
  out.sent()
  if (old !== undefined) {
    sessions.heard(100, old)
    sessions.replied(old, 0)
    sessions.leaving(100, old)
  }
  t.deepEqual(out.sent(), [])
  sessions.gone(110, OLD)
  t.is(sessions.get(NEW)?.hello.incarnation, incarnation(2))
})

test('S11: a new incarnation takes over a name if the existing session is silent for 1000 ms', (t) => {
  const { sessions, out } = challenged()
  sessions.wake(1099)
  t.deepEqual(told(out), [])
  sessions.wake(1100)
  t.deepEqual(told(out), [
    ['session-closed', OLD],
    ['session-opened', NEW],
  ])
  t.is(sessions.get(NEW)?.hello.incarnation, incarnation(2))
})

test('S11: a new incarnation is refused if the old session is silent but the link to the old one is open', (t) => {
  const { sessions, out, linked } = challenged()
  linked.set('bravo', incarnation(1))
  out.told()
  sessions.wake(1099)
  t.deepEqual(told(out), [])
  sessions.wake(1100)
  t.deepEqual(told(out), [['hello-refused', NEW]])
  t.is(sessions.get(OLD)?.name, 'bravo')
  // Its process has ended since.
  linked.clear()
  sessions.hello(3000, NEW, run(2))
  sessions.wake(4000)
  t.is(sessions.get(NEW)?.name, 'bravo')
})

test('S11: an open link to the new incarnation does not reserve the name for the old one', (t) => {
  const { sessions, linked } = challenged()
  linked.set('bravo', incarnation(2))
  sessions.wake(1100)
  t.is(sessions.get(NEW)?.name, 'bravo')
})

test('S11: a new incarnation takes over a name as soon as the old connection closes', (t) => {
  const { sessions, out } = challenged()
  sessions.gone(150, OLD)
  t.deepEqual(told(out), [
    ['session-closed', OLD],
    ['session-opened', NEW],
  ])
  t.is(sessions.deadline, 150 + SESSION_IDLE_MS)
})

test('S11: an incarnation without an inbound session keeps its name while the outbound link to it is open', (t) => {
  const { sessions, out, linked } = scene()
  linked.set('bravo', incarnation(1))
  sessions.hello(0, NEW, run(2))
  t.deepEqual([out.sent(), told(out)], [[], []], 'nobody is asked, and nobody answered')
  t.is(sessions.deadline, 1000)
  sessions.wake(999)
  t.deepEqual(told(out), [])
  sessions.wake(1000)
  t.deepEqual(
    out.sentTo().map(({ to, message }) => [to, message.kind === 'refuse' && message.reason]),
    [[NEW, 'name-taken']],
  )
  t.deepEqual(told(out), [['hello-refused', NEW]])
  t.is(sessions.size, 0)
  sessions.hello(1100, THIRD, run(1))
  t.deepEqual(told(out), [['session-opened', THIRD]], 'that run itself')
})

test('S11: an incarnation whose session has ended loses its name when the outbound link to it closes too', (t) => {
  const { sessions, out, linked } = challenged()
  out.told()
  linked.set('bravo', incarnation(1))
  sessions.gone(150, OLD)
  t.deepEqual(told(out), [['session-closed', OLD]])
  t.is(sessions.deadline, 1150)
  sessions.unlinked(200, 'charlie')
  t.deepEqual(told(out), [], 'the link to somebody else')
  linked.clear()
  sessions.unlinked(200, 'bravo')
  t.deepEqual(told(out), [['session-opened', NEW]])
  t.is(sessions.deadline, 200 + SESSION_IDLE_MS)
})

test('S11: a link that closed unnoticed does not reserve a name, and closing a link does not end a session', (t) => {
  const { sessions, out, linked } = scene()
  linked.set('bravo', incarnation(1))
  sessions.hello(0, NEW, run(2))
  linked.clear()
  sessions.wake(1000)
  t.deepEqual(told(out), [['session-opened', NEW]])
  sessions.hello(1100, THIRD, run(3))
  sessions.unlinked(1200, 'bravo')
  t.deepEqual(told(out), [])
})

test('S11: an open link does not delay the HELLO of a client, or of the incarnation that it leads to', (t) => {
  const { sessions, out, linked } = scene()
  linked.set('x', incarnation(1)).set('bravo', incarnation(2))
  sessions.hello(0, NEW, hello({ role: 'client', name: 'x', incarnation: incarnation(7) }))
  sessions.hello(0, THIRD, run(2))
  t.deepEqual(told(out), [
    ['session-opened', NEW],
    ['session-opened', THIRD],
  ])
})

test('S11: the existing session stays open if a new claimant of its name disconnects', (t) => {
  const { sessions, out } = challenged()
  sessions.gone(150, NEW)
  sessions.wake(2000)
  t.deepEqual(told(out), [])
  t.is(sessions.get(OLD)?.name, 'bravo')
  t.is(sessions.deadline, SESSION_IDLE_MS)
})

test('S11: the first of several claimants takes over a name, and the next is checked against it', (t) => {
  for (const way of ['gone', 'silence'] as const) {
    const { sessions, out } = challenged()
    sessions.hello(100, THIRD, run(3))
    out.sent()
    if (way === 'gone') sessions.gone(200, OLD)
    else sessions.wake(1100)
    t.deepEqual(
      told(out),
      [
        ['session-closed', OLD],
        ['session-opened', NEW],
      ],
      way,
    )
    t.deepEqual(
      out.sentTo().map(({ to, message }) => [to, message.kind]),
      [[NEW, 'heartbeat']],
      way,
    )
    const incumbent = sessions.get(NEW)
    if (incumbent !== undefined) sessions.replied(incumbent, 2)
    t.deepEqual(
      out.sentOf('refuse').map(({ reason }) => reason),
      ['name-taken'],
      way,
    )
  }
})

test('S11: the old incarnation keeps its name if it reconnects while a new one claims it', (t) => {
  const { sessions, out } = challenged()
  sessions.hello(200, THIRD, run(1))
  t.is(sessions.get(THIRD)?.hello.incarnation, incarnation(1))
  out.sent()
  out.told()
  sessions.wake(1100)
  t.deepEqual(
    out.sentTo().map(({ to, message }) => [to, message.kind]),
    [[THIRD, 'heartbeat']],
  )
  const incumbent = sessions.get(THIRD)
  if (incumbent !== undefined) sessions.replied(incumbent, 2)
  t.deepEqual(told(out), [['hello-refused', NEW]])
  t.is(sessions.get(THIRD)?.hello.incarnation, incarnation(1))
})

test('S11: a heartbeat reply from an unrelated session does not decide a name conflict', (t) => {
  const { sessions, out } = challenged()
  sessions.hello(200, THIRD, hello({ role: 'client', name: 'x' }))
  out.sent()
  const other = sessions.get(THIRD)
  if (other !== undefined) sessions.replied(other, 2)
  t.deepEqual(out.sent(), [])
})

test('S11: an older incarnation wins a name conflict only by repeating the same HELLO', (t) => {
  for (const [second, ownerAfter] of [
    [run(1), NEW],
    [run(2), OLD],
    [hello({ role: 'client', name: 'guest' }), OLD],
  ] as const) {
    const { sessions } = scene()
    sessions.hello(0, OLD, run(3))
    sessions.hello(100, NEW, run(1))
    sessions.hello(600, NEW, second)
    t.is(sessions.ofNode('bravo')?.connection, ownerAfter)
  }
})
