/** The invitation line: what is in it, and what is said of one that cannot be used. */

import { inspect } from 'node:util'
import test from 'ava'
import { labelled, readCertificate } from '../../../src/core/security/certificate.ts'
import { type Invitation, isInvitation, readInvitation } from '../../../src/core/security/invitation.ts'
import { Authority } from '../../../src/keys/authority.ts'
import { newSecret, signerOf, verifySignature } from '../../../src/keys/keys.ts'

const plant = Authority.create('plant')
const { line } = plant.invite('alpha', { address: '10.0.0.1:7001' })

function read(text: string): Invitation {
  const result = readInvitation(text, verifySignature)
  if (!result.ok) throw new Error(result.message)
  return result.invitation
}

function faultOf(text: string): string {
  const result = readInvitation(text, verifySignature)
  return result.ok ? '' : result.message
}

test("J1: an invitation is one line of text with the authority's key, a certificate and the seeds", (t) => {
  t.regex(line, /^zmqnet-invite-1\.[\w-]+$/)
  const { authority, certificate, seeds } = read(line)
  const content = readCertificate(certificate, { authority, network: 'plant', verify: verifySignature })
  t.like(content, { network: 'plant', role: 'node', name: 'alpha', until: undefined, allow: undefined })
  t.deepEqual(seeds, [`${content?.curveKey}@10.0.0.1:7001`])
})

test('J1: an invitation lists previously invited nodes as seeds, each with its newest key', (t) => {
  const authority = Authority.create('plant')
  const keyOf = (text: string): string => read(text).seeds[0]?.split('@')[0] ?? ''
  const first = keyOf(authority.invite('alpha', { address: 'alpha.example:7001' }).line)
  const { seeds } = read(authority.invite('*').line)
  t.deepEqual(seeds, [`${first}@alpha.example:7001`])
  const second = keyOf(authority.invite('alpha').line)
  t.not(second, first)
  t.deepEqual(read(authority.invite('bravo').line).seeds, [`${second}@alpha.example:7001`])
  t.deepEqual(read(authority.invite('ops', { client: true }).line).seeds, [`${second}@alpha.example:7001`])
})

test('readInvitation accepts an invitation that a mail program has wrapped into several lines', (t) => {
  t.is(faultOf(`\n ${line.replace(/.{76}/g, '$&\r\n')}\n`), '')
  t.true(isInvitation(`  ${line}`))
  t.false(isInvitation('./alpha.invite'))
})

for (const [what, text, expected] of [
  ['empty', ' \n', 'is empty'],
  ['not an invitation', 'hello', 'is not a line that "zmqnet keys invite" printed'],
  ['of a later version', line.replace('-1.', '-2.'), 'was made by another version of zmqnet'],
  ['cut short', line.slice(0, -9), 'is cut short: copy the whole line'],
  ['only a part of the prefix', 'zmqnet-inv', 'is not a line that "zmqnet keys invite" printed'],
  ['only the prefix', 'zmqnet-invite-1.', 'is cut short: copy the whole line'],
  [
    'damaged',
    `${line.slice(0, 500)}${line[500] === 'A' ? 'B' : 'A'}${line.slice(501)}`,
    'is damaged: copy it again',
  ],
] as const) {
  test(`J7: readInvitation returns a specific error message for a text that is ${what}`, (t) =>
    t.is(faultOf(text), expected))
}

test('J7: readInvitation rejects every truncation and a changed character at every position', (t) => {
  const accepted: string[] = []
  for (let at = 0; at < line.length; at += 1) {
    const damaged = `${line.slice(0, at)}${line[at] === 'x' ? 'y' : 'x'}${line.slice(at + 1)}`
    for (const text of [line.slice(0, at), damaged]) if (faultOf(text) === '') accepted.push(text)
  }
  t.deepEqual(accepted, [])
})

test('Authority round-trips through its file, and hides its secret from inspect and JSON.stringify', (t) => {
  const authority = Authority.create('plant')
  authority.invite('alpha', { address: '10.0.0.1:7001' })
  authority.revoke('bravo')
  const text = authority.toFile()
  const again = Authority.parse(text)
  t.is(again.toFile(), text)
  t.is(read(again.invite('charlie').line).authority, read(authority.invite('charlie').line).authority)
  const { secret } = JSON.parse(text) as { readonly secret: string }
  t.false(inspect(authority, { depth: 9, showHidden: true }).includes(secret))
  t.false(JSON.stringify(authority).includes(secret))
})

test('Authority throws CONFIG for an invalid file, network name, node name, address or expiry', (t) => {
  const config = (message: RegExp) => ({ code: 'CONFIG', message })
  t.throws(() => Authority.parse('{'), config(/^This is not the file of an authority/))
  t.throws(() => Authority.parse('{"network":"plant"}'), config(/^This is not the file of an authority/))
  t.throws(() => Authority.create('My Plant'), config(/cannot name a network/))
  for (const name of ['', 'Älpha', 'a b', 'worker-**', '*-worker', 'worker-\u043e'])
    t.throws(() => plant.invite(name), config(/cannot be invited: a name has/), name)
  t.throws(() => plant.invite('alpha', { address: '10.0.0.1' }), config(/^The address of the node: expected/))
  t.throws(() => plant.invite('alpha', { until: new Date() }), config(/give "until" in milliseconds/))
})

test('readInvitation reports a validly signed invitation with invalid content as damaged, without throwing', (t) => {
  const { publicKey: authority, sign } = signerOf(newSecret())
  const signed = (json) => {
    const content = Buffer.from(json)
    const statement = Buffer.concat([sign(labelled('zmqnet invitation 1', content)), content])
    return `zmqnet-invite-1.${statement.toString('base64url')}`
  }
  const whole = { authority, gate: newSecret(), secret: 's', certificate: 'c', seeds: [], revocations: [] }
  t.is(faultOf(signed(JSON.stringify(whole))), '')
  const changes = [
    ...['gate', 'secret', 'certificate', 'seeds', 'revocations'].map((field) => ({ [field]: undefined })),
    ...[{ gate: 'short' }, { secret: 5 }, { seeds: [5] }, { revocations: 'r' }],
  ]
  for (const json of [
    `{"authority":"${authority}",}`,
    `${JSON.stringify(whole).slice(0, -1)},"authority":"other"}`,
    ...changes.map((change) => JSON.stringify({ ...whole, ...change })),
  ])
    t.is(faultOf(signed(json)), 'is damaged: copy it again', json)
})
