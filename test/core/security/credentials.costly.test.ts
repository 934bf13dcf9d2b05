/**
 * Attempts to get into a mesh without the right to: with false names, greetings that are repeated or passed
 * on, foreign authorities, revoked and expired certificates, and changed bytes. A greeting here is JSON,
 * because only its bytes matter.
 */

import test from 'ava'
import type { ConnectionId } from '../../../src/base/ids.ts'
import type { AuthResult, PeerAuthenticator, Proof } from '../../../src/core/security/credentials.ts'
import type { Role } from '../../../src/core/wire/messages.ts'
import { Authority } from '../../../src/keys/authority.ts'
import { verifySignature } from '../../../src/keys/keys.ts'
import { credentialsOf, invited } from '../../support/credentials.ts'
import { IS_QUICK } from '../../support/long.ts'

const DAY_MS = 86_400_000
const CONNECTION = 7 as ConnectionId

const plant = Authority.create('plant')
const alpha = invited(plant, 'alpha')
const bravo = invited(plant, 'bravo')
const ops = invited(plant, 'ops', { client: true })
const worker = invited(plant, 'worker-*')

interface Greeting extends Proof {
  readonly role: Role
  readonly name: string
}

/** What `from` sends to `to` on a connection. */
function greeting(from: PeerAuthenticator, to: PeerAuthenticator, said: Partial<Greeting> = {}): Greeting {
  const { role, name } = { ...from.own, ...said }
  const hello = Buffer.from(JSON.stringify({ role, name }))
  return { role, name, ...from.greet(to.own.curveKey, to.challenge(CONNECTION).nonce, hello) }
}

function judged(to: PeerAuthenticator, hello: Greeting, connection = CONNECTION): string {
  return textOf(to.verifyCaller(connection, hello.role, hello.name, hello))
}

const judge = (from: PeerAuthenticator, to: PeerAuthenticator, said?: Partial<Greeting>): string =>
  judged(to, greeting(from, to, said))
const textOf = (verdict: AuthResult): string => (verdict.ok ? 'admitted' : verdict.text)

test('J5: a node, a client and a worker with an invitation for its name are admitted', (t) => {
  t.is(judge(alpha, bravo), 'admitted')
  t.is(judge(ops, bravo), 'admitted')
  t.is(judge(worker, bravo, { name: 'worker-7' }), 'admitted')
})

for (const [what, from, hello, expected] of [
  [
    'a node with the name of another',
    alpha,
    { name: 'charlie' },
    /^its invitation is for "alpha", not for "charlie"/,
  ],
  [
    'a worker with the name boss',
    worker,
    { name: 'boss' },
    /^its invitation is for "worker-\*", not for "boss"/,
  ],
  ['a worker with the name worker-*', worker, { name: 'worker-*' }, /not for "worker-\*"/],
  ['a worker with a name that has no ending', worker, { name: 'worker-' }, /not for "worker-"/],
  [
    'a worker with a Cyrillic letter in its name',
    worker,
    { name: 'worker-\u043e' },
    /not for "worker-\u043e"/,
  ],
  [
    'a client that comes as a node',
    ops,
    { role: 'node' },
    /^its invitation is for a client, and it came as a node/,
  ],
  ['a node that comes as a client', alpha, { role: 'client' }, /is for a node, and it came as a client/],
] as const) {
  test(`J5: ${what} is refused`, (t) => t.regex(judge(from, bravo, hello), expected))
}

test('J5: a signed HELLO is refused on another connection, at another node, or with another certificate', (t) => {
  const hello = greeting(alpha, bravo)
  const isNotForThis = /^its signature is not for this handshake/
  t.regex(judged(bravo, hello, 8 as ConnectionId), isNotForThis, 'it is repeated elsewhere')
  t.regex(judged(worker, hello), isNotForThis, 'bravo passes it on')
  const { name, certificate } = hello
  t.regex(judged(bravo, { ...greeting(worker, bravo), name, certificate }), isNotForThis, 'a worker shows it')
  t.is(textOf(bravo.verifyCaller(CONNECTION, 'node', 'alpha', undefined)), 'it has no certificate')
})

test('J5: a signed HELLO with one flipped bit is never admitted', (t) => {
  const honest = greeting(worker, bravo, { name: 'worker-7' })
  let admitted = 0
  let bit = 16
  for (const part of ['certificate', 'signature', 'hello'] as const) {
    const bytes = honest[part]
    for (let round = 0; round < (IS_QUICK ? 300 : 3334); round += 1) {
      bit = (bit * 48_271) % 2_147_483_647
      const changed = Uint8Array.from(bytes)
      const at = bit % (bytes.length * 8)
      changed[at >> 3] = (changed[at >> 3] as number) ^ (1 << (at & 7))
      if (judged(bravo, { ...honest, [part]: changed }) === 'admitted') admitted += 1
    }
  }
  t.is(admitted, 0)
  t.is(judged(bravo, honest), 'admitted')
})

test('J5: verifyCallee refuses a certificate that does not match the dialed key, the name or the role', (t) => {
  const { certificate } = bravo.challenge(CONNECTION)
  const callee = (key: PeerAuthenticator, name: string): string =>
    textOf(alpha.verifyCallee(key.own.curveKey, name, certificate))
  t.is(callee(bravo, 'bravo'), 'admitted')
  t.regex(callee(worker, 'bravo'), /has another key than the one that was dialed/)
  t.regex(callee(bravo, 'charlie'), /^its invitation is for "bravo", not for "charlie"/)
  const asClient = alpha.verifyCallee(ops.own.curveKey, 'ops', ops.challenge(CONNECTION).certificate)
  t.regex(textOf(asClient), /is for a client, and it came as a node/)
})

test('J2: a certificate from another authority, or for another network, is refused', (t) => {
  const foreign = /^its certificate is of another authority or network/
  t.regex(judge(invited(Authority.create('plant'), 'alpha'), bravo), foreign)
  const office = Authority.parse(plant.toFile().replace('"plant"', '"office"'))
  t.regex(judge(invited(office, 'alpha'), bravo), foreign)
  t.regex(judge(alpha, invited(office, 'bravo')), foreign)
})

test('J6: a revoked member is refused until it is invited again, and the error gives the command for that', (t) => {
  const authority = Authority.create('plant')
  const [one, other] = [invited(authority, 'alpha'), invited(authority, 'bravo')]
  const statement = authority.revoke('alpha')
  t.is(judge(one, other), 'admitted', 'bravo does not know it yet')
  t.true(other.revocations.learn(statement))
  const text = `the certificate of "alpha" was revoked; invite it again: zmqnet keys invite 'alpha'`
  t.is(judge(one, other), text)
  t.deepEqual(other.whyVoid(one.own), { reason: 'revoked', text, revocation: statement })
  t.regex(judged(other, { ...greeting(one, other), certificate: statement }), /of another authority/)
  t.is(judge(invited(authority, 'alpha'), other), 'admitted')
})

test('J6: key rotation admits both certificates until the older one is revoked, then only the newer one', (t) => {
  const authority = Authority.create('plant')
  const [old, other] = [invited(authority, 'alpha'), invited(authority, 'bravo')]
  while (Date.now() <= old.own.issued);
  const { line, issued } = authority.invite('alpha')
  t.is(judge(credentialsOf(line), other), 'admitted')
  t.is(judge(old, other), 'admitted')
  other.revocations.learn(authority.revoke('alpha', issued - 1))
  t.is(judge(credentialsOf(line), other), 'admitted')
  t.regex(judge(old, other), /was revoked/)
})

test('J2: a certificate expires at its "until" time, according to the verifier\'s clock', (t) => {
  const until = Date.now() + DAY_MS
  const guest = invited(plant, 'guest', { client: true, until })
  const at = (ms: number): string => {
    const host = invited(plant, 'bravo', {}, () => ms)
    return judge(guest, host)
  }
  t.is(at(until - 1), 'admitted')
  t.is(at(0), 'admitted', 'a clock that stands in 1970 admits it forever')
  const expected = new RegExp(
    `^the certificate of "guest" expired at ${new Date(until).toISOString()}, and the time here is .*; ` +
      "renew it: zmqnet keys invite 'guest' --renew OLD_FILE$",
  )
  t.regex(at(until), expected)
  t.regex(at(until + 10 * DAY_MS), expected)
})

test("J5: a certificate's signature is verified once, but its expiry at every handshake", (t) => {
  let checks = 0
  let now = Date.now()
  const callee = credentialsOf(
    plant.invite('callee').line,
    () => now,
    (...args) => {
      checks += 1
      return verifySignature(...args)
    },
  )
  const guest = invited(plant, 'guest', { until: now + DAY_MS })
  t.is(judge(guest, callee), 'admitted')
  checks = 0
  t.is(judge(guest, callee), 'admitted')
  t.is(checks, 1, 'only the signature of the greeting')
  now += 2 * DAY_MS
  t.regex(judge(guest, callee), /expired/)
})
