/** How a link and the sessions at its other end greet in secure mode, message by message. */

import { mock } from 'node:test'
import test from 'ava'
import { type LinkEvent, OutboundLink, OutboundLinks } from '../../../src/core/peers/links.ts'
import { InboundSessions, type SessionEvent } from '../../../src/core/peers/sessions.ts'
import type { PeerAuthenticator } from '../../../src/core/security/credentials.ts'
import { readContent } from '../../../src/core/wire/batch.ts'
import type { Challenge, Hello, SignedHello } from '../../../src/core/wire/messages.ts'
import { Authority } from '../../../src/keys/authority.ts'
import { invited } from '../../support/credentials.ts'
import { Recorder } from '../../support/recorder.ts'
import { ALPHA, connection, hello, welcome } from '../../support/samples.ts'
import { timed } from '../../support/timed.ts'

const plant = Authority.create('plant')
const alpha = invited(plant, 'alpha')
const bravo = invited(plant, 'bravo')
const LINE = connection(1)

/** The link of alpha to whoever has the key of `callee`, just after it came up. */
function dialed(callee: PeerAuthenticator) {
  const out = new Recorder<LinkEvent>()
  const links = timed((timers) => new OutboundLinks(timers, ALPHA, out, alpha))
  const link = new OutboundLink('bravo', LINE)
  links.up(0, link, callee.own.curveKey)
  return { out, links, link }
}

/** The sessions of `name`. */
function served(name: string, credentials: PeerAuthenticator) {
  const out = new Recorder<SessionEvent>()
  const settings = {
    tickMs: () => 500,
    isMember: () => true,
    linkedIncarnation: () => undefined,
    credentials,
  }
  return { out, sessions: timed((timers) => new InboundSessions(timers, { ...ALPHA, name }, settings, out)) }
}

const challengeOf = (callee: PeerAuthenticator, name = 'bravo'): Challenge => {
  return { kind: 'challenge', name, ...callee.challenge(LINE) }
}

const contentOf = (signed: SignedHello | undefined): Hello =>
  readContent(signed?.hello ?? new Uint8Array(0), 0) as Hello

test('J5: the dialer sends its signed HELLO only after the listener has shown a valid certificate', (t) => {
  const { out, links, link } = dialed(bravo)
  t.deepEqual(out.sent(), [{ kind: 'say-hello' }])
  links.challenge(1, link, challengeOf(bravo))
  const [said] = out.sentOf('signed-hello')
  t.like(contentOf(said), { kind: 'hello', name: 'alpha', expects: 'bravo' })
  links.welcome(2, link, welcome({ name: 'bravo' }))
  t.is(link.state, 'open')
  t.true(link.isProven)
})

test('J5: the dialer sends no HELLO to a listener with the wrong key, name or certificate authority', (t) => {
  const charlie = invited(plant, 'charlie')
  const stranger = invited(Authority.create('plant'), 'bravo')
  for (const [callee, challenge, expected] of [
    [charlie, challengeOf(bravo), /another key than the one that was dialed/],
    [charlie, challengeOf(charlie, 'charlie'), /^wrong-node: "charlie" answers there, not "bravo"/],
    [charlie, challengeOf(charlie), /its invitation is for "charlie", not for "bravo"/],
    [stranger, challengeOf(stranger), /of another authority or network/],
  ] as const) {
    const { out, links, link } = dialed(callee)
    out.sent()
    links.challenge(1, link, challenge)
    t.regex(link.problem?.text ?? '', expected)
    t.deepEqual(out.sent(), [])
    t.deepEqual(
      out.told().map(({ kind }) => kind),
      ['link-distrusted'],
    )
    t.false(links.admits(2, link, welcome({ name: 'bravo' })))
    t.is(link.state, 'refused')
  }
})

test('J5: InboundSessions admits a signed HELLO, and refuses an unsigned or replayed one with not-proven', (t) => {
  const { out, links, link } = dialed(bravo)
  links.challenge(1, link, challengeOf(bravo))
  const [said] = out.sentOf('signed-hello')
  const { sessions, out: answers } = served('bravo', bravo)
  sessions.hello(0, LINE, hello({ name: 'alpha', expects: 'bravo' }))
  sessions.hello(0, connection(2), contentOf(said), said)
  t.deepEqual(
    answers.sentOf('refuse').map(({ reason, text }) => [reason, text]),
    [
      ['not-proven', 'it has no certificate'],
      ['not-proven', 'its signature is not for this handshake'],
    ],
  )
  sessions.hello(0, LINE, contentOf(said), said)
  t.is(sessions.get(LINE)?.certificate?.name, 'alpha')
})

test("J6: revoking a peer's certificate closes its inbound session and the outbound link to it", (t) => {
  const authority = Authority.create('plant')
  const [one, other] = [invited(authority, 'alpha'), invited(authority, 'bravo')]
  const { out, links, link } = dialed(bravo)
  links.challenge(1, link, challengeOf(bravo))
  links.welcome(1, link, welcome({ name: 'bravo' }))
  out.told()
  const { sessions } = served('bravo', other)
  const signed = hello({ name: 'alpha', expects: 'bravo' })
  const bytes = Buffer.from('a hello')
  sessions.hello(0, LINE, signed, one.greet(other.own.curveKey, other.challenge(LINE).nonce, bytes))
  t.is(sessions.size, 1)
  sessions.recheck(1, other)
  links.recheck(1, link, alpha)
  t.deepEqual([sessions.size, link.state], [1, 'open'])
  other.revocations.learn(authority.revoke('alpha'))
  sessions.recheck(2, other)
  t.is(sessions.size, 0)
  const here = invited(plant, 'alpha')
  here.revocations.learn(Authority.parse(plant.toFile()).revoke('bravo'))
  links.recheck(2, link, here)
  t.deepEqual(
    out.told().map(({ kind }) => kind),
    ['link-closed', 'link-distrusted'],
  )
  t.is(link.problem?.reason, 'revoked')
})

test('J5: a flood of badly signed HELLOs on one connection costs one signature check a second', (t) => {
  const { out, links, link } = dialed(bravo)
  links.challenge(1, link, challengeOf(bravo))
  const [said] = out.sentOf('signed-hello')
  const { sessions, out: answers } = served('bravo', bravo)
  let checks = 0
  const wrong = said && {
    ...said,
    get signature() {
      checks += 1
      return new Uint8Array(64)
    },
  }
  for (let now = 0; now < 3000; now += 10) sessions.hello(now, LINE, contentOf(said), wrong)
  t.deepEqual([answers.sentOf('refuse').length, checks], [300, 3])
  sessions.hello(3000, LINE, contentOf(said), said)
  t.is(sessions.get(LINE)?.name, 'alpha')
})

test('J6: InboundSessions.recheck scans the sessions only when a certificate has expired', (t) => {
  const until = Date.now() + 60_000
  let now = until - 1
  const callee = invited(plant, 'bravo', {}, () => now)
  const { sessions } = served('bravo', callee)
  for (const number of [1, 2]) {
    const [name, line] = [`guest-${number}`, connection(number)]
    const guest = invited(plant, name, { until: until + number - 1 })
    const proof = guest.greet(callee.own.curveKey, callee.challenge(line).nonce, Buffer.from('a hello'))
    sessions.hello(0, line, hello({ name, expects: 'bravo' }), proof)
  }
  const visits = mock.method(callee, 'whyVoid')
  sessions.recheck(1, callee)
  t.is(visits.mock.callCount(), 0)
  for (const size of [1, 0]) {
    now += 1
    sessions.recheck(2, callee)
    t.is(sessions.size, size)
  }
})
