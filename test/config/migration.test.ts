/** `zmqnet keys migrate`, from a peers file of 0.1 to a secure mesh that runs. */

import { readFile, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'ava'
import { migrate } from '../../src/config/migration.ts'
import { loadPeers } from '../../src/index.ts'
import { makeFolder, zmqnet } from '../cli/processes.ts'
import { freePorts, startClient, startNode } from '../support/mesh.ts'
import { systemHas } from '../support/skip.ts'

function party(name: string, more: object = {}): object {
  return { name, public_key: name.padEnd(40, '0'), ...more }
}

function fileOf([one, two, three]: readonly number[], more: object = {}): string {
  return JSON.stringify({
    info: { network: 'plant', description: 'kept' },
    same_host: false,
    replicas: [
      party('alpha', { pid: 1, ipaddr: '127.0.0.1', port: one }),
      party('bravo', { address: `127.0.0.1:${two}` }),
      party('charlie', { address: `127.0.0.1:${three}`, revoked: true }),
    ],
    clients: [party('ops', { allow: ['status'] }), party('viewer'), party('mute', { allow: [] })],
    groups: { staff: ['ops', 'bravo'] },
    rules: [{ from: ['@staff'], allow: ['jobs.*'] }],
    ...more,
  })
}

test('zmqnet keys migrate creates a secure mesh, keeps client permissions, and overwrites no file', async (t) => {
  const cwd = await makeFolder(t)
  const [path, original] = [join(cwd, 'peers.json'), fileOf(await freePorts(3))]
  await writeFile(path, original)
  t.throws(() => loadPeers(path), { message: /zmqnet keys migrate/ })
  const { code, out } = await zmqnet(t, ['keys', 'migrate'], { cwd })
  t.is(code, 4)
  t.regex(out, /charlie was revoked.*\nNot carried over: bravo could use only \["jobs.\*"\]/)
  t.notRegex(out, /charlie.invite/)
  const again = await zmqnet(t, ['keys', 'migrate'], { cwd })
  t.is(again.code, 2)
  t.regex(again.err, /is there already.*--dir/)
  t.is(await readFile(path, 'utf8'), original)

  const made = (name: string): string => join(cwd, 'migrated', name)
  const peers = made('peers.json')
  if (systemHas('file modes')) t.is((await stat(made('zmqnet.authority'))).mode & 0o777, 0o600)
  t.like(JSON.parse(await readFile(peers, 'utf8')), { info: { description: 'kept' }, replicas: [{ pid: 1 }] })
  const start = (name: string) =>
    startNode(t, { name, peers, key: 'old.key', invite: made(`nodes/${name}.invite`) })
  const [alpha, bravo] = [await start('alpha'), await start('bravo')]
  bravo.handle('jobs.run', () => 'ran')
  await alpha.ready()
  t.like(alpha.status(), { network: 'plant', peers: [{ name: 'bravo', encrypted: true, proven: true }] })
  const rights = {
    ops: ['ok', 'ok', 'NOT_ALLOWED'],
    viewer: ['NOT_ALLOWED', 'ok', 'ok'],
    mute: Array(3).fill('NOT_ALLOWED'),
  }
  for (const [name, expected] of Object.entries(rights)) {
    const client = await startClient(t, 'bravo', { peers, invite: made(`clients/${name}.invite`) })
    const results = await Promise.allSettled([client.call('jobs.run'), client.status(), client.message('hi')])
    t.deepEqual(
      results.map((one) => (one.status === 'fulfilled' ? 'ok' : one.reason.code)),
      expected,
      name,
    )
  }
})

test('migrate lists a former_key, and an allowed verb that now names a command, in notCarriedOver', (t) => {
  const lost = (more: object) => migrate(fileOf([1, 2, 3], { rules: [], ...more })).notCarriedOver.join()
  t.is(lost({}), '')
  const former = { key: '0'.repeat(40), until: '2030-01-01T00:00:00Z' }
  t.regex(
    lost({ clients: [party('ops', { allow: ['forget'], former_key: former })] }),
    /zmqnet forget.*former key/,
  )
})

test('migrate throws CONFIG for a peers file that is invalid or needs no migration', (t) => {
  const refuses = (text: string, message: RegExp) =>
    t.throws(() => migrate(text), { code: 'CONFIG', message })
  refuses('{', /not JSON/)
  refuses('{"peers":[{"name":"a","address":"127.0.0.1:1"}]}', /needs no migration/)
  refuses(fileOf([1, 1, 3]), /unique/)
  refuses(fileOf([1, 2, 3], { groups: {} }), /groups.staff/)
  refuses(fileOf([1, 2, 3], { clients: [party('ops', { revoked: 'yes' })] }), /clients\[0\].revoked/)
  refuses(fileOf([1, 2, 3], { clients: [party('ops*')] }), /rename the client/)
  refuses(fileOf([1, 2, 3], { clients: [party('ops'), party('Ops')] }), /rename the client/)
})
