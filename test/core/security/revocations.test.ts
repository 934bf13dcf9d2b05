/** Revocations: whatever way they take, all members end with the same ones. */

import test from 'ava'
import fc from 'fast-check'
import { covers, type Statement, signStatement } from '../../../src/core/security/certificate.ts'
import { RevocationList } from '../../../src/core/security/revocations.ts'
import { MAX_REVOCATIONS } from '../../../src/core/wire/limits.ts'
import { curvePairOf, newSecret, signerOf, verifySignature } from '../../../src/keys/keys.ts'

const { publicKey: authority, sign } = signerOf(newSecret())
const issuer = { authority, network: 'plant', verify: verifySignature }
const revoke = (name: string, before: number, network = 'plant'): Statement =>
  signStatement('zmqnet revocation 1', { network, name, before }, sign)

test('J2: a name pattern ending in * covers only longer names with that prefix', (t) => {
  for (const [pattern, name, expected] of [
    ['alpha', 'alpha', true],
    ['alpha', 'alpha-2', false],
    ['worker-*', 'worker-1', true],
    ['worker-*', 'worker-', false],
    ['worker-*', 'worker', false],
    ['worker-*', 'boss', false],
    ['*', 'boss', true],
    ['*', '', false],
    ['worker-1', 'worker-*', false],
    ['worker-*', 'worker-*', true],
    ['worker-*', 'worker-eu-*', true],
    ['worker-eu-*', 'worker-*', false],
  ] as const)
    t.is(covers(pattern, name), expected, `${pattern} ${name}`)
})

test('J6: RevocationList converges to the same set for any order and duplication of revocations', (t) => {
  const all = ['a', 'a1', 'a1x', 'b', 'a*', 'a1*', '*'].flatMap((name) =>
    [1, 2, 3, 4].map((before) => revoke(name, before)),
  )
  // All signatures here are valid, and checking them thousands of times would only take time.
  const trusting = { ...issuer, verify: () => true }
  const after = (statements: readonly Statement[]): string => {
    const revocations = new RevocationList(trusting)
    for (const statement of statements) revocations.learn(statement)
    return Buffer.concat(revocations.statements).toString('hex')
  }
  fc.assert(
    fc.property(fc.subarray(all), fc.infiniteStream(fc.nat()), (some, order) => {
      const shuffled = [...some, ...some]
        .map((statement) => ({ statement, at: order.next().value }))
        .sort((one, other) => one.at - other.at)
      // Some of them come by way of another member, which has dropped what the others include.
      const half = new RevocationList(trusting)
      for (const { statement } of shuffled.slice(0, some.length)) half.learn(statement)
      const rest = shuffled.slice(some.length).map(({ statement }) => statement)
      return after(some) === after([...rest, ...half.statements])
    }),
    { seed: 16, numRuns: 300 },
  )
  t.pass()
})

test('J6: RevocationList keeps the newest revocation for a name, and a wildcard replaces those it covers', (t) => {
  const revocations = new RevocationList(issuer)
  t.true(revocations.learn(revoke('worker-1', 5)))
  t.false(revocations.learn(revoke('worker-1', 5)), 'nothing new')
  t.false(revocations.learn(revoke('worker-1', 4)), 'older')
  t.deepEqual([revocations.voidUntil('worker-1'), revocations.voidUntil('worker-2')], [5, -Infinity])
  t.true(revocations.learn(revoke('worker-*', 7)))
  t.deepEqual([revocations.voidUntil('worker-1'), revocations.voidUntil('worker-*')], [7, 7])
  t.is(revocations.statements.length, 1)
  t.true(revocations.learn(revoke('worker-1', 9)), 'newer for one of them')
  t.is(revocations.voidUntil('worker-1'), 9)
})

test('J6: RevocationList ignores malformed statements, and those of another authority, network or type', (t) => {
  const revocations = new RevocationList(issuer)
  const stranger = signerOf(newSecret())
  const key = curvePairOf(newSecret()).publicKey
  const content = { network: 'plant', name: 'alpha', before: 5 }
  for (const statement of [
    signStatement('zmqnet revocation 1', content, stranger.sign),
    revoke('alpha', 5, 'office'),
    signStatement('zmqnet certificate 1', { ...content, curveKey: key }, sign),
    new Uint8Array(0),
    new Uint8Array(64),
    revoke('alpha', 5).subarray(0, 90),
  ])
    t.false(revocations.learn(statement))
  t.is(revocations.statements.length, 0)
})

test(`a RevocationList with ${MAX_REVOCATIONS} entries accepts a new one only if it replaces others`, (t) => {
  const revocations = new RevocationList(issuer)
  for (let index = 0; index < MAX_REVOCATIONS; index += 1) revocations.learn(revoke(`old-${index}`, 1))
  t.false(revocations.learn(revoke('alpha', 1)))
  t.true(revocations.learn(revoke('old-*', 1)))
  t.true(revocations.learn(revoke('alpha', 1)))
  t.is(revocations.statements.length, 2)
})
