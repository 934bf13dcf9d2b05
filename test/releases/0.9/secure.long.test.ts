/** What release 0.9 added to a secure mesh works between it and today. */

import { freePorts, HANGS_MS, LogLines, local, temporaryFolder, until } from '../../support/mesh.ts'
import { bothWays } from '../shared/mesh.ts'
import { RELEASE } from './release.ts'

const PATIENT = { wait: HANGS_MS, deadline: HANGS_MS }
const both = bothWays(RELEASE)

/** The member alpha and the client ops have the first version. bravo, the client's node, has the second. */
async function startMesh(t, [first, second]) {
  const authority = first.library.Authority.create('versions')
  const start = async (name, { library }, bind) => {
    const invite = authority.invite(name, { address: bind }).line
    const node = await library.createNode({ invite, bind, stateDir: temporaryFolder(t), log: new LogLines() })
    t.teardown(() => node.close({ drain: 0 }))
    return node
  }
  const addresses = (await freePorts(2)).map(local)
  const bravo = await start('bravo', second, addresses[0])
  const alpha = await start('alpha', first, addresses[1])
  await until(() => [alpha, bravo].every((node) => node.peers()[0]?.link === 'open'), 'both are linked')
  const invite = authority.invite('ops', { client: true, allow: ['*'] }).line
  const seeds = [bravo.address, alpha.address]
  const client = await first.library.connect({ invite, seeds, timeout: HANGS_MS, log: new LogLines() })
  t.teardown(() => client.close({ drain: 0 }))
  return { authority, alpha, bravo, client }
}

both(
  'J13: a revoked member emits security:stood-down, and its client fails over',
  async (t, { versions }) => {
    const { authority, alpha, bravo, client } = await startMesh(t, versions)
    const reasons = []
    bravo.on('security:stood-down', ({ reason }) => reasons.push(reason))
    alpha.handle('who', () => 'alpha')
    await alpha.call(
      'zmqnet.revoke',
      { name: 'bravo', statement: authority.revoke('bravo') },
      { to: 'alpha' },
    )
    await until(
      () => reasons.length > 0 && client.node === 'alpha',
      'bravo has stood down, and lost its client',
    )
    t.deepEqual(reasons, ['revoked'])
    t.like(alpha.peers(), [{ name: 'bravo', revoked: true }])
    t.is(await client.call('who', undefined, PATIENT), 'alpha')
    t.is(alpha.status().counters.violations, 0)
  },
)

both(
  'client.message() reaches another member with the name of the sending client',
  async (t, { versions }) => {
    const { alpha, bravo, client } = await startMesh(t, versions)
    const other = client.node === 'alpha' ? bravo : alpha
    const [events, clients] = [[], []]
    other.on('message', (event) => events.push(event))
    other.handle('message', (_, context) => void clients.push(context.client))
    t.like(await client.message('hello', { timeout: HANGS_MS }), { ok: true })
    t.like(events, [{ from: client.node, client: 'ops', body: 'hello' }])
    t.deepEqual(clients, ['ops'])
  },
)
