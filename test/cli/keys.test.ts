/**
 * `zmqnet keys` as its arguments go. The files are the test's own, and so is the member that hears of a
 * revocation.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { RevokeAnswer } from '../../src/index.ts'
import { Authority, type Client } from '../../src/index.ts'
import { readInvite } from '../../src/keys/invite.ts'
import { newSecret } from '../../src/keys/keys.ts'
import { folderFor } from '../support/secure-mesh.ts'
import { createFakeClient, createFakeIo, jsonOf, nodeStatus, peerView, runFake } from './fake-io.ts'

const PATH = 'zmqnet.authority'
const NOW = createFakeIo([]).wallNowMs()

function authority(): Authority {
  const plant = Authority.create('plant')
  plant.invite('alpha', { address: '10.0.0.1:7001' })
  plant.invite('bravo', { address: '10.0.0.2:7001' })
  return plant
}

const FAULTS: readonly (readonly [string, readonly string[], RegExp])[] = [
  ['an unknown action', ['invte'], /^Unknown command: keys invte\. Did you mean keys invite\?\n/],
  ['invite without a name', ['invite'], /^Missing argument: NAME/],
  ['invite with two names', ['invite', 'alpha', 'bravo'], /^Unexpected argument "bravo"/],
  ['an authority without a network', ['authority'], /^Missing required argument: network/],
  ['an option of another action', ['invite', 'alpha', '--before', '2030-01-01'], /^Unknown argument: before/],
  ['--allow for a node', ['invite', 'alpha', '--allow', 'x'], /^--allow is for clients/],
  ['an end in the past', ['invite', 'alpha', '--until', '2020-01-01'], /^The time of --until is over/],
  [
    'a time that is none',
    ['invite', 'alpha', '--until', 'soon'],
    /^--until: "soon" is not a time such as 2030-12-31/,
  ],
]

for (const [name, argv, expected] of FAULTS) {
  test(`${name} is a fault of the command line`, async (t) => {
    const { exitCode, out, err } = await runFake(['keys', ...argv], {
      files: { [PATH]: authority().toFile() },
    })
    t.deepEqual({ exitCode, out }, { exitCode: 2, out: '' })
    t.regex(err, expected)
  })
}

test('authority writes its file, and never replaces one', async (t) => {
  const { exitCode, io } = await runFake(['keys', 'authority', '--network', 'plant'])
  t.is(exitCode, 0)
  const text = io.files.get(PATH) ?? ''
  t.is(Authority.parse(text).network, 'plant')
  const again = await runFake(['keys', 'authority', '--network', 'office'], { files: { [PATH]: text } })
  t.is(again.exitCode, 2)
  t.regex(again.err, /^zmqnet\.authority is there already/)
  t.is(again.io.files.get(PATH), text)
})

test('invite prints the line alone, and says how to end an earlier invitation only if there is one', async (t) => {
  const files = { [PATH]: authority().toFile() }
  const argv = ['keys', 'invite', 'charlie', '--address', '10.0.0.3:7001', '--until', '2030-12-31']
  const { exitCode, out, err, io } = await runFake(argv, { files })
  t.is(exitCode, 0)
  const security = readInvite('node', { invite: out }, {})
  t.like(security?.certificate, { name: 'charlie', until: Date.UTC(2030, 11, 31) })
  t.is(security?.seeds.length, 3)
  t.is(Authority.parse(io.files.get(PATH) ?? '').seeds.length, 3)
  t.is(err, '')
  const again = await runFake(argv, { files: { [PATH]: io.files.get(PATH) ?? '' } })
  const [, before = ''] = /zmqnet keys revoke 'charlie' --before (\S+)$/m.exec(again.err) ?? []
  t.is(Date.parse(before), (readInvite('node', { invite: again.out }, {})?.certificate.issued ?? 0) - 1)
})

test('a client is invited for its verbs', async (t) => {
  const files = { [PATH]: authority().toFile() }
  const { out } = await runFake(
    ['keys', 'invite', 'ops', '--client', '--allow', 'message, jobs.*', '--json'],
    { files },
  )
  const invite = String(jsonOf(out).invitation)
  t.like(readInvite('client', { invite }, {})?.certificate, { role: 'client', allow: ['message', 'jobs.*'] })
})

/** Runs revoke. `answer` is what a member says; without it, nobody answers. */
async function revoke(argv: readonly string[], answer?: Partial<RevokeAnswer>, mesh = {}) {
  const { plant = authority(), servers = [], version = '0.9.0' } = mesh
  const asked: string[] = []
  const library = {
    connect: async (
      _name: string | undefined,
      options: { readonly seeds?: readonly string[] },
    ): Promise<Client> => {
      asked.push(...(options.seeds ?? []).map((seed) => seed.split('@')[1] ?? ''))
      if (answer === undefined) return createFakeClient('', {})
      return createFakeClient('', {
        status: async () =>
          nodeStatus(
            'alpha',
            ['bravo', 'charlie', 'worker-7'].map((name) => peerView(name, { version })),
          ),
        call: async () => ({ told: ['alpha'], missing: [], connected: [], ...answer }),
        store: { status: async () => ({ servers }) },
      })
    },
  }
  const result = await runFake(['keys', 'revoke', ...argv], {
    files: { [PATH]: plant.toFile() },
    library,
  })
  return { ...result, asked }
}

test('revoke tells a member that the authority knows, which tells the others', async (t) => {
  const { exitCode, out, asked, io } = await revoke(['bravo'], { told: ['alpha', 'charlie'] })
  t.deepEqual([exitCode, out], [0, 'bravo is out: alpha, charlie will not admit it\n'])
  t.deepEqual(asked, ['10.0.0.1:7001'])
  const text = io.files.get(PATH) ?? ''
  t.is((JSON.parse(text) as { revocations: unknown[] }).revocations.length, 1)
})

test('revoke says when no member has the name, because it may be misspelt', async (t) => {
  const { exitCode, out } = await revoke(['dleta'], {})
  t.is(exitCode, 0)
  t.regex(out, /^No member has the name dleta now\. Check its spelling/)
  t.regex((await revoke(['worker-*'], {})).out, /^worker-\* is out/)
})

test('revoke names the invitation that a member has, when that is another one', async (t) => {
  const connected = [{ name: 'worker-7', invitation: 'worker-*', issued: NOW - 1000 }]
  // Two members have reported it.
  const { exitCode, out } = await revoke(['worker-7'], { connected: [...connected, ...connected] })
  t.is(exitCode, 4)
  t.is(out.match(/still in/g)?.length, 1)
  t.regex(
    out,
    /^worker-7 is still in: its invitation is for "worker-\*"; revoke that: zmqnet keys revoke 'worker-\*'/,
  )
})

test('revoke with --before leaves the newer invitation in', async (t) => {
  const connected = [{ name: 'charlie', invitation: 'charlie', issued: NOW }]
  const before = new Date(NOW - 1).toISOString()
  const { exitCode, out } = await revoke(['charlie', '--before', before], { connected })
  t.is(exitCode, 0, out)
  t.regex(out, /^The earlier invitation of charlie is out/)
})

test('revoke says when members do not know it yet', async (t) => {
  const missing = [{ peer: 'charlie', text: 'no reply' }]
  const some = await revoke(['bravo'], { missing })
  t.is(some.exitCode, 4)
  t.regex(some.out, /charlie does not know it yet \(no reply\)/)
  const none = await revoke(['bravo'])
  t.is(none.exitCode, 3)
  t.regex(none.err, /^bravo is revoked in zmqnet\.authority, but no member knows it yet: Cannot reach/)
})

/** An authority whose clock advances with each use, and has not reached NOW. */
function earlierAuthority() {
  let now = NOW - 1000
  const plant = Authority.parse(Authority.create('plant').toFile(), { secret: newSecret, now: () => now++ })
  plant.invite('alpha', { address: '10.0.0.1:7001' })
  return plant
}

test('revoke never says "is out" while a member does not know it, unless that one is void', async (t) => {
  const plant = earlierAuthority()
  for (const name of ['charlie', 'old']) plant.invite(name)
  plant.invite('over', { until: NOW - 1 })
  plant.revoke('old')
  const missing = ['charlie', 'old', 'over'].map((peer) => ({ peer, text: 'dead' }))
  const { exitCode, out } = await revoke(['bravo'], { missing }, { plant })
  t.is(exitCode, 4)
  t.notRegex(out, /is out|^old|^over/m)
  t.is((await revoke(['charlie'], { missing }, { plant })).exitCode, 0)
})

test('revoke names a valid invitation that covers the name, also if nobody uses it now', async (t) => {
  const plant = earlierAuthority()
  const { issued } = plant.invite('field-*')
  const { exitCode, out } = await revoke(['field-7'], {}, { plant })
  t.is(exitCode, 4)
  t.regex(out, /^field-7 can come back: .* zmqnet keys revoke 'field-\*'$/m)
  t.notRegex(out, /is out/)
  const report = jsonOf((await revoke(['field-7', '--json'], {}, { plant })).out)
  t.like(report, { isOut: false, stillValid: [{ name: 'field-*', issued }] })
  const codeWith = async (before) =>
    (await revoke(['field-7', '--before', new Date(before).toISOString()], {}, { plant })).exitCode
  t.deepEqual([await codeWith(issued), await codeWith(issued - 1)], [4, 0])
  t.is((await revoke(['field-*'], {}, { plant })).exitCode, 0)
})

test('a pattern for nodes does not cover a client that has its own invitation', async (t) => {
  const plant = earlierAuthority()
  plant.invite('field-*')
  plant.invite('field-admin', { client: true })
  plant.invite('field-7')
  t.is((await revoke(['field-admin'], {}, { plant })).exitCode, 0)
  t.is((await revoke(['field-7'], {}, { plant })).exitCode, 4)
})

test('revoke also ends an invitation that is dated in the future', async (t) => {
  const plant = earlierAuthority()
  plant.revoke('bravo', NOW + 1_000_000)
  plant.invite('bravo')
  const { exitCode, io } = await revoke(['bravo'], {}, { plant })
  t.is(exitCode, 0)
  t.like(Authority.parse(io.files.get(PATH)).list().invited.at(-1), { name: 'bravo', state: 'revoked' })
})

test('revoke says what only the operator can do, where that applies', async (t) => {
  const plant = earlierAuthority()
  plant.invite('bravo', { address: '10.0.0.2:7001' })
  for (const name of ['charlie', 'laptop']) plant.invite(name)
  plant.invite('ops', { client: true })
  const todoOf = async (name, engine, server, told = ['alpha']) => {
    const servers = [{ name: server, engine, location: 'there' }]
    const { exitCode, out } = await revoke([name, '--json'], { told }, { plant, servers })
    t.is(exitCode, 0)
    return jsonOf(out).todo.map(({ cause }) => cause)
  }
  t.deepEqual(await todoOf('bravo', 'etcd', 'bravo'), ['password', 'seed'])
  t.deepEqual(await todoOf('charlie', 'lmdb', 'charlie'), ['store'])
  t.deepEqual(await todoOf('charlie', 'lmdb', 'charlie', ['alpha', 'charlie']), [], 'it has a new key')
  t.deepEqual(await todoOf('charlie', 'postgres', 'alpha'), [], 'it did not serve the store')
  t.deepEqual(await todoOf('laptop', 'postgres', 'alpha'), ['password'], 'it is off, and may have')
  t.deepEqual(await todoOf('ops', 'postgres', 'alpha'), [])
  t.regex(
    (await revoke(['charlie'], {}, { plant, version: '0.8.0' })).out,
    /^Stop charlie: it runs zmqnet 0.8/m,
  )
  t.regex(
    (await revoke(['bravo'], {}, { plant })).out,
    /^Replace the invitations .* seed: charlie, laptop, ops$/m,
  )
})

test('revoke does not report success when only the revoked node has heard of it', async (t) => {
  const { exitCode, out } = await revoke(['alpha'], { told: ['alpha'] })
  t.is(exitCode, 4)
  t.regex(out, /^Only alpha itself knows it/)
})

test('invite warns when it replaces the only key to which invitations lead', async (t) => {
  const single = Authority.create('plant')
  single.invite('alpha', { address: '10.0.0.1:7001' })
  const warns = async (name: string, plant: Authority): Promise<boolean> => {
    const { err } = await runFake(['keys', 'invite', name], { files: { [PATH]: plant.toFile() } })
    return err.includes('lead only to the old key')
  }
  t.deepEqual(
    [await warns('alpha', single), await warns('bravo', single), await warns('alpha', authority())],
    [true, false, false],
  )
})

test('a seed may have a key that begins with a dash', async (t) => {
  const { exitCode, asked } = await revoke(['bravo', '--seed', `-${'A'.repeat(42)}@10.0.0.9:7001`], {})
  t.deepEqual([exitCode, asked], [0, ['10.0.0.9:7001']])
})

test('revoke names the members that could not save it, and those that do not say', async (t) => {
  const told = ['alpha', 'bravo', 'charlie', 'old']
  const connected = [
    { peer: 'alpha' },
    { peer: 'bravo', problem: 'EROFS' },
    { peer: 'charlie', problem: 'ENOSPC' },
  ]
  const { exitCode, out, err } = await revoke(['bravo'], { told, connected })
  t.is(exitCode, 4)
  t.regex(out, /^bravo is out for now: .*\ncharlie could not save it, and forgets it at a restart: ENOSPC\n$/)
  t.is(err, 'Members of version 0.2 do not say whether they saved it: old\n')
  const report = jsonOf((await revoke(['bravo', '--json'], { told, connected })).out)
  t.like(report, { isOut: false, unsaved: [{ peer: 'charlie', text: 'ENOSPC' }], unconfirmed: ['old'] })
  t.deepEqual(report.connected, [])
})

test('list shows who is invited, expired and revoked, also from a file of 0.2', async (t) => {
  const { invited: _, ...old } = JSON.parse(authority().toFile())
  let now = Date.now() + 1000
  const plant = Authority.parse(JSON.stringify(old), { secret: () => 'A'.repeat(43), now: () => now++ })
  plant.revoke('bravo')
  plant.invite('bravo')
  plant.invite('ops', { client: true, allow: ['status'], until: NOW })
  const path = join(folderFor(t), PATH)
  writeFileSync(path, plant.toFile())
  const { exitCode, out } = await runFake(['keys', 'list', '--authority', path])
  t.is(exitCode, 0)
  t.regex(out, /\nalpha +node +valid .* 10\.0\.0\.1:7001\nbravo +node +revoked .*\nbravo +node +valid /)
  t.regex(out, /\nops +client +expired .* status\n\nREVOKED .*\nbravo +\d{4}-/)
  const json = (await runFake(['keys', 'list', '--authority', path, '--json'])).out
  t.like(jsonOf(json), { network: 'plant', revoked: [{ name: 'bravo' }] })
  t.notRegex(out + json, /[\w-]{43}/)
  t.regex((await runFake(['keys', 'list', '--authority', `${path}.not`])).err, /^There is no /)
})

test('invite takes each scope several times, and list shows them', async (t) => {
  const flags = '--publish a/# --publish b --subscribe c/+ --read 007 --write d,e/ --allow status'.split(' ')
  const files = { [PATH]: authority().toFile() }
  const invited = await runFake(['keys', 'invite', '--client', ...flags, 'till'], { files })
  const scopes = { publish: ['a/#', 'b'], subscribe: ['c/+'], read: ['007'], write: ['d,e/'] }
  t.deepEqual(readInvite('client', { invite: invited.out }, {})?.certificate.scopes, scopes)
  const plant = authority()
  plant.invite('till', { client: true, allow: ['status'], publish: ['a/#', 'b'], read: ["it's\n"] })
  const path = join(folderFor(t), PATH)
  writeFileSync(path, plant.toFile())
  const list = async (...more: string[]) =>
    (await runFake(['keys', 'list', '--authority', path, ...more])).out
  t.true((await list()).endsWith(" status --publish 'a/#' --publish 'b' --read 'it'\\''s\\n'\n"))
  t.deepEqual(
    JSON.parse(await list('--json')).invited.map((each) => each.scopes),
    [undefined, undefined, { publish: ['a/#', 'b'], read: ["it's\n"] }],
  )
})

test('invite takes --group several times, and list shows the groups', async (t) => {
  const invite = (flags: string) =>
    runFake(['keys', 'invite', 'mailer', ...flags.split(' ')], { files: { [PATH]: authority().toFile() } })
  const { out } = await invite('--client --subscribe orders/+ --group mail --group 007')
  const scopes = { subscribe: ['orders/+'], group: ['mail', '007'] }
  t.deepEqual(readInvite('client', { invite: out }, {})?.certificate.scopes, scopes)
  for (const flags of ['--client --group=', '--client --group mail/#', '--client --group *', '--group mail'])
    t.like(await invite(flags), { exitCode: 2, out: '' }, flags)
  const plant = authority()
  plant.invite('mailer', { client: true, ...scopes })
  const path = join(folderFor(t), PATH)
  writeFileSync(path, plant.toFile())
  const list = async (...more: string[]) =>
    (await runFake(['keys', 'list', '--authority', path, ...more])).out
  t.regex(await list(), / --subscribe 'orders\/\+' --group 'mail' --group '007'\n$/)
  t.deepEqual(JSON.parse(await list('--json')).invited.at(-1).scopes, scopes)
})

test('invite takes --jobs several times, and list shows the verbs', async (t) => {
  const argv = ['keys', 'invite', 'shop', '--client', '--jobs', 'mail', '--jobs', '007']
  const { out } = await runFake(argv, { files: { [PATH]: authority().toFile() } })
  const scopes = { jobs: ['mail', '007'] }
  t.like(readInvite('client', { invite: out }, {})?.certificate, { allow: [], scopes })
  const plant = authority()
  plant.invite('shop', { client: true, ...scopes })
  const path = join(folderFor(t), PATH)
  writeFileSync(path, plant.toFile())
  t.regex((await runFake(['keys', 'list', '--authority', path])).out, / --jobs 'mail' --jobs '007'\n$/)
})

test('invite prints nothing for an empty prefix, or for a scope of a node', async (t) => {
  const invite = (...flags: string[]) =>
    runFake(['keys', 'invite', 'till', ...flags], { files: { [PATH]: authority().toFile() } })
  for (const flags of [
    ['--client', '--write', ''],
    ['--client', '--write='],
    ['--client', '--write'],
    ['--read', 'a/'],
  ])
    t.like(await invite(...flags), { exitCode: 2, out: '' }, flags.join(' '))
})
