/** Peers files, authority files, invitations and revocations of earlier commits still work. */

import { join } from 'node:path'
import test from 'ava'
import { HANGS_MS, local, temporaryFolder, until } from '../support/mesh.ts'
import { Project, today } from '../support/release.ts'
import { PATIENT, start } from '../support/release-nodes.ts'
import { assertScopes, TILL } from '../support/release-scopes.ts'
import { copyFixture, readFixture } from './fixtures.ts'

const { Authority, loadPeers } = today.library
const NAMES = ['alpha', 'bravo', 'charlie']

async function connectTo(t, node, invite) {
  const client = await today.library.connect(node.name, { invite, seeds: [node.address], timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

test('loadPeers() reads the network, names and addresses of the first peers file', (t) => {
  const { network, peers } = loadPeers(copyFixture('peers.txt', temporaryFolder(t)))
  t.is(network, 'zmqnet')
  t.deepEqual(
    peers.map(({ name, address }) => [name, address.replace('tcp://', '')]),
    NAMES.map((name, index) => [name, local(7001 + index)]),
  )
})

test('zmqnet keys migrate gives each party of a peers file with keys a working invitation', async (t) => {
  const project = new Project(t)
  const path = copyFixture('peers-with-keys.txt', project.folder)
  t.throws(() => loadPeers(path), { message: /zmqnet keys migrate/ })
  await project.run([today.command, 'keys', 'migrate', '--peers', path])
  const made = (name) => join(project.folder, 'migrated', name)
  t.like(loadPeers(made('peers.json')), {
    network: 'zmqnet',
    peers: NAMES.map((name) => ({ name })),
  })
  for (const name of NAMES) {
    const node = await start(t, today, {
      name,
      invite: made(`nodes/${name}.invite`),
      stateDir: temporaryFolder(t),
    })
    const client = await connectTo(t, node, made('clients/ops.invite'))
    t.like(await client.status(), { name, network: 'zmqnet' })
    await client.close()
    await node.close()
  }
})

test('the first authority file, its invitations and a revocation beside an invitation still count', async (t) => {
  const folder = temporaryFolder(t)
  copyFixture('alpha.invite.revoked', folder)
  const node = await start(t, today, {
    invite: copyFixture('alpha.invite', folder),
    stateDir: temporaryFolder(t),
  })
  node.handle('who', (_, { client }) => client)
  const refusals = []
  node.on('security:refused', (event) => refusals.push(JSON.stringify(event)))
  // The invitations are older than the revocation, so the node can know it only from its own file.
  const gone = await today.library.connect('alpha', {
    invite: readFixture('gone.invite').trim(),
    seeds: [node.address],
  })
  t.teardown(() => gone.close({ drain: 0 }))
  t.regex(await until(() => refusals[0], 'the refusal'), /revoked/)
  const kept = await connectTo(t, node, readFixture('kept.invite').trim())
  t.like(await kept.status(), { name: 'alpha', network: 'plant' })

  const authority = Authority.parse(readFixture('plant.authority'))
  t.like(JSON.parse(authority.toFile()), JSON.parse(readFixture('plant.authority')))
  const later = await connectTo(t, node, authority.invite('later', { client: true, allow: ['who'] }).line)
  t.is(await later.call('who', undefined, PATIENT), 'later')
})

test('a node enforces the scopes of a stored invitation, and the authority file keeps them', async (t) => {
  const keys = JSON.parse(readFixture('scopes.txt'))
  await assertScopes(t, [today, today], keys)
  const authority = Authority.parse(keys.authority)
  t.like(JSON.parse(authority.toFile()), JSON.parse(keys.authority))
  await assertScopes(t, [today, today], { ...keys, till: authority.invite('till', TILL).line })
})

test('renewed invitations are accepted, and their authority can renew and revoke them', async (t) => {
  const authority = Authority.parse(readFixture('renewed.authority'))
  t.like(JSON.parse(authority.toFile()), JSON.parse(readFixture('renewed.authority')))
  t.deepEqual(
    authority.list().invited.map(({ renewed }) => renewed !== undefined),
    [true, true],
  )
  const node = await start(t, today, {
    invite: readFixture('renewed-alpha.invite').trim(),
    stateDir: temporaryFolder(t),
  })
  node.handle('who', (_, { client }) => client)
  const renew = readFixture('renewed-till.invite').trim()
  for (const invite of [renew, authority.invite('till', { renew, until: Date.parse('2999-01-01') }).line])
    t.is(await (await connectTo(t, node, invite)).call('who', undefined, PATIENT), 'till')
  authority.revoke('till')
  t.throws(() => authority.invite('till', { renew }), { message: /revoked/ })
})
