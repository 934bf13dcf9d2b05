/** Nodes and clients of earlier releases in a mesh whose members tell clients of revocations (J6, J13). */

import test from 'ava'
import { diagnose } from '../../../src/cli/mesh/diagnosis.ts'
import { freePorts, HANGS_MS, LogLines, local, temporaryFolder, until } from '../../support/mesh.ts'
import { loadRelease, today } from '../../support/release.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { RELEASE as RELEASE_3 } from '../0.3/release.ts'
import { RELEASE as RELEASE_4 } from '../0.4/release.ts'
import { RELEASE as RELEASE_5 } from '../0.5/release.ts'
import { RELEASE as RELEASE_6 } from '../0.6/release.ts'
import { RELEASE as RELEASE_7 } from '../0.7/release.ts'
import { RELEASE } from './release.ts'

const RELEASE_2 = { name: '0.2', withRelease: loadRelease('0.2') }
const PATIENT = { wait: HANGS_MS, deadline: HANGS_MS }

/** The linked members bravo and alpha, which each later invitation lists as its seeds in this order. */
async function startPair(t, versionOfBravo = today) {
  const authority = today.library.Authority.create('versions')
  const handled = []
  const start = async (name, { library }, options) => {
    const log = new LogLines()
    const node = await library.createNode({ bind: local(0), stateDir: temporaryFolder(t), log, ...options })
    t.teardown(() => node.close({ drain: 0 }))
    node.handle('who', (_, { from }) => handled.push(`${name} for ${from}`) && name)
    return { node, log }
  }
  const connect = async ({ library }, options) => {
    const client = await library.connect({ timeout: HANGS_MS, ...options })
    t.teardown(() => client.close({ drain: 0 }))
    return client
  }
  const [first, second] = (await freePorts(2)).map(local)
  const invite = authority.invite('bravo', { address: first }).line
  const bravo = await start('bravo', versionOfBravo, { invite, bind: first })
  const alpha = await start('alpha', today, {
    invite: authority.invite('alpha', { address: second }).line,
    bind: second,
  })
  await until(() => [alpha, bravo].every(({ node }) => node.peers()[0]?.link === 'open'), 'both are linked')
  const revokeBravo = () =>
    alpha.node.call('zmqnet.revoke', { name: 'bravo', statement: authority.revoke('bravo') }, { to: 'alpha' })
  const inviteClient = () => authority.invite('ops', { client: true, allow: ['*'] }).line
  return { authority, alpha, bravo, handled, start, connect, revokeBravo, inviteClient }
}

for (const { name, withRelease } of [
  RELEASE_2,
  RELEASE_3,
  RELEASE_4,
  RELEASE_5,
  RELEASE_6,
  RELEASE_7,
  RELEASE,
])
  test.serial(
    `J6: a connected ${name} client does not treat a revocation notice as a protocol violation`,
    withRelease,
    async (t, release) => {
      const { authority, alpha, connect, revokeBravo, inviteClient } = await startPair(t)
      const lines = []
      const log = Object.fromEntries(
        ['debug', 'info', 'warn', 'error'].map((level) => [level, (text) => lines.push(`${level} ${text}`)]),
      )
      const client = await connect(release, { invite: inviteClient(), seeds: [authority.seeds[1]], log })
      const ask = () => client.call('who', undefined, { ...PATIENT, to: 'alpha' })
      t.is(await ask(), 'alpha')
      await revokeBravo()
      // This reply follows the revocation on the same connection.
      t.is(await ask(), 'alpha')
      t.deepEqual(
        lines.filter((line) => /^(warn|error)|violat/.test(line)),
        [],
      )
      t.is(alpha.node.status().counters.violations, 0)
    },
  )

test.serial(
  'J13: a 0.8 node and a 0.8 client join through the next seed if the first one is revoked',
  RELEASE.withRelease,
  async (t, release) => {
    const { authority, bravo, handled, start, connect, revokeBravo, inviteClient } = await startPair(t)
    const { seeds } = authority
    const [ofNode, ofClient] = [authority.invite('charlie').line, inviteClient()]
    await revokeBravo()
    await until(() => bravo.node.status().problem !== '', 'bravo has stood down')
    const [key, address] = seeds[0].split('@')
    const proxy = await TcpProxy.start(t, Number(address.split(':')[1]))
    const client = await connect(release, { invite: ofClient, seeds: [`${key}@${proxy.address}`, seeds[1]] })
    t.is(await client.call('who', undefined, PATIENT), 'alpha')
    t.is(client.node, 'alpha')
    t.true(proxy.bytes.toDialer > 0, 'the client has tried its first seed')
    const { node } = await start('charlie', release, { invite: ofNode, seeds })
    t.is(await node.call('who', undefined, { ...PATIENT, to: 'alpha' }), 'alpha')
    // A node dials its seeds together, so either of them may be the first to tell it of the revocation.
    await until(() => /was revoked/.test(node.status().seeds[0].problem), 'the node has tried its first seed')
    t.deepEqual(
      node.peers().map(({ name }) => name),
      ['alpha'],
    )
    t.false(handled.some((line) => line.startsWith('bravo')))
  },
)

test.serial(
  'J13: a revoked 0.8 member is refused, and receives no calls or topic messages',
  RELEASE.withRelease,
  async (t, release) => {
    const { alpha, bravo, handled, revokeBravo } = await startPair(t, release)
    const messages = []
    await bravo.node.subscribe('news', (text) => void messages.push(text))
    await alpha.node.publish('news', 'before')
    await until(() => messages.length > 0, 'bravo gets messages while it is valid')
    await revokeBravo()
    await alpha.node.publish('news', 'after')
    await bravo.log.first(/refused this node .*was revoked/)
    for (const [{ node }, to] of [
      [alpha, 'bravo'],
      [bravo, 'alpha'],
    ]) {
      const error = await t.throwsAsync(node.call('who', undefined, { to, deadline: 500 }))
      t.is(error.outcome, 'not-sent')
    }
    t.deepEqual([handled, messages], [[], ['before']])
    t.is(alpha.node.status().counters.violations, 0)
  },
)

test.serial(
  'zmqnet doctor reports a revoked 0.8 member until it is stopped, because it still serves clients',
  RELEASE.withRelease,
  async (t, release) => {
    const { alpha, bravo, revokeBravo } = await startPair(t, release)
    const findingsAfter = async (problem) => {
      await until(() => problem.test(alpha.node.peers()[0].problem?.text), `a dial has met ${problem}`)
      const answers = [{ name: 'alpha', address: alpha.node.address, status: alpha.node.status() }]
      return diagnose({ answers, lan: [] }).map(({ text, fix }) => `${text}; ${fix}`)
    }
    await revokeBravo()
    t.deepEqual(await findingsAfter(/^revoked/), [
      '"bravo" is revoked, but still serves its clients; stop it: it runs zmqnet 0.8.0, which does not stand down',
    ])
    await bravo.node.close({ drain: 0 })
    t.deepEqual(await findingsAfter(/^refused/), [])
  },
)
