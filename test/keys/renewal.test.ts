/** A renewal keeps the key, and grants nothing that the authority has not granted. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { readInvitation, writeInvitation } from '../../src/core/security/invitation.ts'
import { Authority } from '../../src/index.ts'
import { readInvite } from '../../src/keys/invite.ts'
import { derive, newSecret, signerOf, verifySignature } from '../../src/keys/keys.ts'
import { urgentAt } from '../../src/node/report/expiry.ts'
import { runFake } from '../cli/fake-io.ts'
import { folderFor } from '../support/secure-mesh.ts'

const open = (invite, role = 'node') => readInvite(role, { invite }, {})
const RIGHTS = { client: true, allow: ['a', 'b'], publish: ['t/#'] }

function scene() {
  const clock = { now: 0 }
  const source = { secret: newSecret, now: () => clock.now }
  const authority = Authority.parse(Authority.create('farm').toFile(), source)
  const invite = (name, options?) => {
    clock.now += 1000
    return authority.invite(name, options)
  }
  const alpha = invite('alpha', { address: 'a:1', until: 101_000 }).line
  const bravo = invite('bravo', { address: 'b:1' }).line
  return { authority, clock, invite, alpha, bravo, till: invite('till', RIGHTS).line }
}

/** Anybody can sign the outer line. */
function forge(line, change) {
  const { publicKey: authority, sign } = signerOf(derive(newSecret(), 'authority'))
  return writeInvitation({ ...readInvitation(line, verifySignature).invitation, authority, ...change }, sign)
}

test('renewing an expired invitation keeps its key and issue time, restarts its lifetime and updates its seeds', (t) => {
  const { authority, clock, invite, alpha } = scene()
  clock.now = 499_000
  const { certificate, seeds } = open(invite('alpha', { renew: alpha }).line)
  t.deepEqual(certificate, { ...open(alpha).certificate, renewed: 500_000, until: 600_000 })
  t.deepEqual([seeds, urgentAt(certificate)], [authority.seeds, 575_000])
  const stored = Authority.parse(authority.toFile())
  t.like(stored.list(500_000).invited, [{ renewed: 500_000, state: 'valid' }, { name: 'bravo' }])
  stored.revoke('alpha', 1000)
  t.is(stored.list(500_000).invited[0].state, 'revoked')
})

test("renewing an invitation keeps a client's permissions, and until: Infinity removes the expiry", (t) => {
  const { invite, alpha, till } = scene()
  for (const stated of [{}, { ...RIGHTS, allow: ['b', 'a'] }])
    t.like(
      open(invite('till', { ...stated, renew: till }).line, 'client').certificate,
      open(till, 'client').certificate,
    )
  t.false('until' in open(invite('alpha', { renew: alpha, until: Infinity }).line).certificate)
})

for (const [what, message, attempt] of [
  ['a revoked invitation', /is revoked/, (s) => s.authority.revoke('alpha') && {}],
  ['a name revoked by pattern and time', /is revoked/, (s) => s.authority.revoke('al*', 1000) && {}],
  ['another name', /is for "bravo"/, (s) => ({ renew: s.bravo })],
  ['another authority', /another authority/, () => ({ renew: scene().alpha })],
  ['another secret', /does not match/, (s) => ({ renew: forge(s.alpha, { secret: newSecret() }) })],
  ['a truncated invitation', /cut short|damaged/, (s) => ({ renew: s.alpha.slice(0, -9) })],
  ['a node as a client', /another role/, () => ({ client: true })],
  ['a client as a node', /another role/, (s) => ({ name: 'till', renew: s.till, client: false })],
  ['fewer verbs', /its rights/, (s) => ({ name: 'till', renew: s.till, allow: ['a'] })],
  ['wider scopes', /its rights/, (s) => ({ name: 'till', renew: s.till, publish: ['#'] })],
  ['an earlier expiry', /earlier expiry/, () => ({ until: 100_000 })],
  ['a newly added expiry', /earlier expiry/, (s) => ({ name: 'bravo', renew: s.bravo, until: 9e12 })],
  [
    'an expiry before that of the last renewal',
    /earlier expiry/,
    (s) => s.invite('alpha', { renew: s.alpha, until: 300_000 }) && { until: 200_000 },
  ],
  ["the address of a later key's seed", /later key of "bravo"/, () => ({ address: 'b:1' })],
])
  test(`renewing an invitation throws CONFIG for ${what}, and changes nothing`, (t) => {
    const given = scene()
    const { name = 'alpha', ...options } = attempt(given)
    const before = given.authority.toFile()
    t.throws(() => given.invite(name, { renew: given.alpha, ...options }), { code: 'CONFIG', message })
    t.is(given.authority.toFile(), before)
  })

test("invite({ renew }) uses the recorded address or the option address, and keeps the authority's seeds", (t) => {
  const { authority, invite, alpha } = scene()
  const renew = forge(alpha, { seeds: [`${open(alpha).certificate.curveKey}@evil:1`] })
  t.is(open(invite('alpha', { renew }).line).address, 'a:1')
  t.is(open(invite('alpha', { renew, address: 'c:1' }).line).address, 'c:1')
  invite('alpha')
  const { seeds } = authority
  t.is(open(invite('alpha', { renew }).line).address, 'c:1')
  t.deepEqual(authority.seeds, seeds)
})

test('inviting a node again lists the unrenewed invitations that lose their last valid seed as stranded', (t) => {
  const { invite, till } = scene()
  invite('worker-*')
  t.is(invite('alpha').stranded, undefined)
  invite('till', { renew: till })
  t.deepEqual(invite('bravo').stranded, ['worker-*'])
})

test('keys invite --renew explains a file that the shell emptied, and keys list escapes control characters', async (t) => {
  const { authority, invite } = scene()
  const path = join(folderFor(t), 'file')
  writeFileSync(path, '')
  t.regex((await runFake(['keys', 'invite', 'alpha', '--renew', path])).err, /the shell empties/)
  invite('odd', { client: true, allow: ['a\u001b[2J'] })
  writeFileSync(path, authority.toFile())
  const { out } = await runFake(['keys', 'list', '--authority', path])
  t.true(out.includes('[2J') && !out.includes('\u001b[2J'))
})

test('an authority without a record of an invitation refuses a renewal that would lose its address or seeds', (t) => {
  const authority = Authority.create('farm')
  const backup = Authority.parse(authority.toFile())
  const alpha = authority.invite('alpha', { address: 'a:1' }).line
  const till = authority.invite('till', RIGHTS).line
  const before = backup.toFile()
  t.throws(() => backup.invite('alpha', { renew: alpha }), { message: /no record.*lose its address/ })
  t.throws(() => backup.invite('till', { renew: till }), { message: /no record.*lose all its seeds/ })
  t.is(backup.toFile(), before)
  t.is(open(backup.invite('alpha', { renew: alpha, address: 'a:1' }).line).address, 'a:1')
  t.deepEqual(open(backup.invite('till', { renew: till }).line, 'client').seeds, authority.seeds)
})

test('keys invite --renew prints the new expiry time, and says to restart the process', async (t) => {
  const { authority, alpha } = scene()
  const old = join(folderFor(t), 'old')
  writeFileSync(old, alpha)
  const files = { 'zmqnet.authority': authority.toFile() }
  const until = '2090-01-01T00:00:00.000Z'
  const argv = ['keys', 'invite', 'alpha', '--renew', old, '--until', until]
  t.regex((await runFake(argv, { files })).err, /^alpha is valid until 2090-01-01T.* Restart its process/)
  t.is(JSON.parse((await runFake([...argv, '--json'], { files })).out).until, until)
})
