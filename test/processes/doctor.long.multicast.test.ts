/** `zmqnet doctor` names the cause of each problem that is created here for real. */

import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import { Authority, type NodeStatus } from '../../src/index.ts'
import { runToEnd } from '../support/child.ts'
import { freePorts, HANGS_MS, local, startNode, until } from '../support/mesh.ts'
import { Namespaces } from '../support/namespaces.ts'
import { NodeProcess } from '../support/node-processes.ts'
import { steadyNow } from '../support/steady-clock.ts'

const PROGRAM = fileURLToPath(new URL('../../../bin/zmqnet.js', import.meta.url))
const HOUR_MS = 3_600_000
/** Settings of a plain node that reads no file. */
const PLAIN = { peers: { peers: [] }, bind: '127.0.0.1:0' }
/** The clock of a process that begins so is an hour late. */
const LATE = `const now = Date.now; Date.now = () => now() - ${HOUR_MS}`

/** The causes that the command finds, each with its subject, and its exit code. */
async function doctor(args: readonly string[], prefix: readonly string[] = []) {
  const options = { prefix, cwd: '.', deadlineMs: 2 * HANGS_MS }
  const { code, out } = await runToEnd(process.execPath, [PROGRAM, 'doctor', '--json', ...args], options)
  const { findings = [] } = JSON.parse(out) as { findings?: { cause: string; subject: string }[] }
  return { code, out, causes: findings.map(({ cause, subject }) => `${cause} ${subject}`) }
}

test('doctor detects a duplicate name, another network, a closed port and clock skew', async (t) => {
  const [closed] = await freePorts(1)
  const alpha = await startNode(t, { ...PLAIN, name: 'alpha', seeds: [local(closed)] })
  const joining = { ...PLAIN, seeds: [alpha.address] }
  await startNode(t, { ...joining, name: 'alpha' })
  await startNode(t, { ...joining, name: 'stray', network: 'other' })
  const prefix = ['env', `NODE_OPTIONS=--import=data:text/javascript,${encodeURIComponent(LATE)}`]
  await NodeProcess.start(t, { ...joining, name: 'late' }, prefix)
  await until(() => alpha.peers().length === 1 && alpha.status().refused.length === 2, 'all have tried')
  const unknown = await doctor(['--seed', 'nobody.invalid:7000'])
  t.deepEqual(unknown.causes, ['name-server nobody.invalid:7000'], unknown.out)
  const { code, causes, out } = await doctor(['--seed', alpha.address])
  t.is(code, 4)
  const expected = ['clocks late', 'name-taken alpha', 'other-network stray', `port-closed ${local(closed)}`]
  t.deepEqual([...causes].sort(), expected, out)
})

test('doctor detects a missing, a revoked and an expired invitation', async (t) => {
  const authority = Authority.create('plant')
  const revoked = authority.invite('revoked').line
  const expired = authority.invite('expired', { until: Date.now() - HOUR_MS }).line
  authority.revoke('revoked')
  const alpha = await startNode(t, { ...PLAIN, name: 'alpha', invite: authority.invite('alpha').line })
  const joining = { ...PLAIN, seeds: [alpha.address] }
  await startNode(t, { ...joining, name: 'revoked', invite: revoked })
  await startNode(t, { ...joining, name: 'expired', invite: expired })
  const [, plainAddress = ''] = alpha.address.split('@')
  const stranger = await startNode(t, { ...PLAIN, name: 'stranger', seeds: [plainAddress] })
  await until(() => alpha.status().refused.length >= 2, 'both are refused')
  await until(() => stranger.status().seeds[0]?.problem, 'the stranger has tried')
  const client = authority.invite('ops', { client: true, allow: ['*'] }).line
  const members = await doctor(['--seed', alpha.address, '--invite', client])
  t.deepEqual(members.causes, ['expired expired'], members.out)
  t.like(JSON.parse(members.out).notes, [{ cause: 'revoked', subject: 'revoked' }])
  const { causes, out } = await doctor(['--seed', stranger.address])
  t.deepEqual(causes, [`not-invited ${plainAddress}`], out)
  const alone = await doctor(['--seed', plainAddress])
  t.deepEqual(alone.causes, [`not-invited ${plainAddress}`], alone.out)
  t.is(alone.code, 3)
})

/** Hosts of their own, or a message why there can be none. */
function hostsFor(t: ExecutionContext, names: readonly string[], shape: 'routed' | 'lan') {
  const obstacle = Namespaces.obstacle()
  if (obstacle !== undefined) {
    t.log(`skipped: ${obstacle}`)
    t.pass()
    return undefined
  }
  const network = Namespaces.open(names, shape)
  t.teardown(() => network.end())
  return network
}

test('doctor detects a wrong advertised address, dropped packets and an unknown host name', async (t) => {
  const network = hostsFor(t, ['alpha', 'bravo', 'charlie'], 'routed')
  if (network === undefined) return
  const seed = `${network.addressOf('alpha')}:7000`
  const options = { ...PLAIN, bind: '*:7000', insecure: true }
  const start = (name: string, more: object): Promise<NodeProcess> =>
    NodeProcess.start(t, { ...options, name, ...more }, network.prefixOf(name))
  const alpha = await start('alpha', { seeds: ['nobody.invalid:7000'] })
  // As in a container whose port is forwarded: the others cannot reach its internal address.
  await start('bravo', { seeds: [seed], advertise: '172.17.0.2:7000' })
  network.cut({ to: 'charlie', toPort: 7000 })
  await start('charlie', { seeds: [seed] })
  const hasTried = ({ peers, seeds }: NodeStatus): boolean =>
    peers.length === 2 &&
    peers.every(({ problem }) => problem !== undefined) &&
    seeds.some(({ problem }) => problem !== '')
  let status = await alpha.status()
  const giveUpAt = steadyNow() + HANGS_MS
  while (!hasTried(status) && steadyNow() < giveUpAt) status = await alpha.status()
  const { causes, out } = await doctor(['--seed', seed], network.prefixOf('alpha'))
  const expected = ['name-server nobody.invalid:7000', 'packets-dropped charlie', 'wrong-address bravo']
  t.deepEqual([...causes].sort(), expected, out)
})

test('doctor reports a remote process stopped by SIGSTOP as hanging, not as firewalled', async (t) => {
  const network = hostsFor(t, ['alpha', 'user'], 'routed')
  if (network === undefined) return
  const seed = `${network.addressOf('alpha')}:7000`
  const options = { ...PLAIN, name: 'alpha', bind: seed, insecure: true }
  const alpha = await NodeProcess.start(t, options, network.prefixOf('alpha'))
  alpha.signal('SIGSTOP')
  const { causes, out } = await doctor(['--seed', seed, '-t', '1s'], network.prefixOf('user'))
  t.deepEqual(causes, [`hanging ${seed}`], out)
})

test("doctor reports an unresponsive DNS server without waiting for the resolver's timeout", async (t) => {
  const network = hostsFor(t, ['alpha', 'server'], 'routed')
  if (network === undefined) return
  network.useNameServer('server')
  network.cut({ to: 'server' })
  const startedAt = steadyNow()
  const { causes, out } = await doctor(['--seed', 'bravo.example:7000'], network.prefixOf('alpha'))
  // Here a lookup waits twice for 30 s.
  t.true(steadyNow() - startedAt < 60_000)
  t.deepEqual(causes, ['name-server bravo.example:7000'])
  t.regex(out, /cannot reach bravo\.example:7000: slow lookup/)
})

test('doctor detects blocked multicast and dropped large packets', async (t) => {
  const network = hostsFor(t, ['alpha', 'user'], 'lan')
  if (network === undefined) return
  const seed = `${network.addressOf('alpha')}:7000`
  const options = { ...PLAIN, bind: '*:7000', insecure: true, network: 'home', discover: true }
  await NodeProcess.start(t, { ...options, name: 'alpha' }, network.prefixOf('alpha'))
  const well = await doctor(['--seed', seed], network.prefixOf('user'))
  t.deepEqual([well.code, well.causes], [0, []], well.out)
  // The switch drops what is longer than the MTU of a port, and tells nobody. The hosts must cut packets
  // themselves.
  network.configure('user', 'link set eth0 gso_max_segs 1')
  const deaf = ['p1', 'p2'].map((port) => `link set ${port} type bridge_slave mcast_flood off`)
  network.configure('router', ...deaf, 'link set p1 mtu 700')
  const { causes, out } = await doctor(['--seed', seed, '-t', '1s'], network.prefixOf('user'))
  t.deepEqual([...causes].sort(), ['large-packets-dropped alpha', 'multicast alpha'], out)
})
