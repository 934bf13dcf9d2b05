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
  ['an unknown subcommand', ['invte'], /^Unknown command: keys invte\. Did you mean keys invite\?\n/],
  ['invite without a name', ['invite'], /^Missing argument: NAME/],
  ['invite with two names', ['invite', 'alpha', 'bravo'], /^Unexpected argument "bravo"/],
  ['authority without --network', ['authority'], /^Missing required argument: network/],
  ['an option of another action', ['invite', 'alpha', '--before', '2030-01-01'], /^Unknown argument: before/],
  ['--allow for a node', ['invite', 'alpha', '--allow', 'x'], /^--allow is for clients/],
  ['an --until in the past', ['invite', 'alpha', '--until', '2020-01-01'], /^The time of --until is over/],
  [
    'an --until that is not a date',
    ['invite', 'alpha', '--until', 'soon'],
    /^--until: "soon" is not a time such as 2030-12-31/,
  ],
]

for (const [name, argv, expected] of FAULTS) {
  test(`keys exits with 2 and a usage error for ${name}`, async (t) => {
    const { exitCode, out, err } = await runFake(['keys', ...argv], {
      files: { [PATH]: authority().toFile() },
    })
    t.deepEqual({ exitCode, out }, { exitCode: 2, out: '' })
    t.regex(err, expected)
  })
}

test('keys authority writes the authority file, and refuses to overwrite an existing one', async (t) => {
  const { exitCode, io } = await runFake(['keys', 'authority', '--network', 'plant'])
  t.is(exitCode, 0)
  const text = io.files.get(PATH) ?? ''
  t.is(Authority.parse(text).network, 'plant')
  const again = await runFake(['keys', 'authority', '--network', 'office'], { files: { [PATH]: text } })
  t.is(again.exitCode, 2)
  t.regex(again.err, /^zmqnet\.authority is there already/)
  t.is(again.io.files.get(PATH), text)
})

test('keys invite prints only the invitation, and a revoke hint if the name was invited before', async (t) => {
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

test("keys invite --client --allow puts the allowed verbs into the client's certificate", async (t) => {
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
  const { plant = authority(), servers = [] } = mesh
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
            ['bravo', 'charlie', 'worker-7'].map((name) => peerView(name)),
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

test('keys revoke saves the revocation and sends it to one member, which forwards it', async (t) => {
  const { exitCode, out, asked, io } = await revoke(['bravo'], { told: ['alpha', 'charlie'] })
  t.deepEqual([exitCode, out], [0, 'bravo is out: alpha, charlie will not admit it\n'])
  t.deepEqual(asked, ['10.0.0.1:7001'])
  const text = io.files.get(PATH) ?? ''
  t.is((JSON.parse(text) as { revocations: unknown[] }).revocations.length, 1)
})

test('keys revoke warns of a possible typo when no member has the name', async (t) => {
  const { exitCode, out } = await revoke(['dleta'], {})
  t.is(exitCode, 0)
  t.regex(out, /^No member has the name dleta now\. Check its spelling/)
  t.regex((await revoke(['worker-*'], {})).out, /^worker-\* is out/)
})

test('keys revoke exits with 4 and names the wildcard invitation that keeps the member connected', async (t) => {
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

test('keys revoke --before revokes only the earlier invitation, and exits with 0', async (t) => {
  const connected = [{ name: 'charlie', invitation: 'charlie', issued: NOW }]
  const before = new Date(NOW - 1).toISOString()
  const { exitCode, out } = await revoke(['charlie', '--before', before], { connected })
  t.is(exitCode, 0, out)
  t.regex(out, /^The earlier invitation of charlie is out/)
})

test('keys revoke exits with 4 if some members missed the revocation, and with 3 if all did', async (t) => {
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

test('keys revoke does not report success while a member that is not revoked or expired has missed it', async (t) => {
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

test('keys revoke exits with 4 if a valid wildcard invitation covers the name, even an unused one', async (t) => {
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

test('keys revoke of a client succeeds although a wildcard invitation for nodes matches its name', async (t) => {
  const plant = earlierAuthority()
  plant.invite('field-*')
  plant.invite('field-admin', { client: true })
  plant.invite('field-7')
  t.is((await revoke(['field-admin'], {}, { plant })).exitCode, 0)
  t.is((await revoke(['field-7'], {}, { plant })).exitCode, 4)
})

test('keys revoke also revokes an invitation that is dated in the future', async (t) => {
  const plant = earlierAuthority()
  plant.revoke('bravo', NOW + 1_000_000)
  plant.invite('bravo')
  const { exitCode, io } = await revoke(['bravo'], {}, { plant })
  t.is(exitCode, 0)
  t.like(Authority.parse(io.files.get(PATH)).list().invited.at(-1), { name: 'bravo', state: 'revoked' })
})

test('keys revoke lists the manual follow-up steps that apply: password, seed, store', async (t) => {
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
    (await revoke(['bravo'], {}, { plant })).out,
    /^Replace the invitations .* seed: charlie, laptop, ops$/m,
  )
})

test('keys revoke exits with 4 when only the revoked node has received the revocation', async (t) => {
  const { exitCode, out } = await revoke(['alpha'], { told: ['alpha'] })
  t.is(exitCode, 4)
  t.regex(out, /^Only alpha itself knows it/)
})

test('keys invite warns when it replaces the key of the only seed in existing invitations', async (t) => {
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

test('keys revoke --seed accepts an address whose key begins with a dash', async (t) => {
  const { exitCode, asked } = await revoke(['bravo', '--seed', `-${'A'.repeat(42)}@10.0.0.9:7001`], {})
  t.deepEqual([exitCode, asked], [0, ['10.0.0.9:7001']])
})

test('keys revoke names the members that failed to save the revocation', async (t) => {
  const told = ['alpha', 'bravo', 'charlie']
  const connected = [
    { peer: 'alpha' },
    { peer: 'bravo', problem: 'EROFS' },
    { peer: 'charlie', problem: 'ENOSPC' },
  ]
  const { exitCode, out, err } = await revoke(['bravo'], { told, connected })
  t.is(exitCode, 4)
  t.regex(out, /^bravo is out for now: .*\ncharlie could not save it, and forgets it at a restart: ENOSPC\n$/)
  t.is(err, '')
  const report = jsonOf((await revoke(['bravo', '--json'], { told, connected })).out)
  t.like(report, { isOut: false, unsaved: [{ peer: 'charlie', text: 'ENOSPC' }] })
  t.deepEqual(report.connected, [])
})

test('keys list shows valid, expired and revoked invitations, also from a 0.2 authority file', async (t) => {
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

test('keys invite accepts repeated scope flags such as --publish, and keys list shows them', async (t) => {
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

test('keys invite accepts repeated --group, and keys list shows the groups', async (t) => {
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

test('keys invite accepts repeated --jobs, and keys list shows the verbs', async (t) => {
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

test('keys invite exits with 2 for an empty --write prefix, or a scope without --client', async (t) => {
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
