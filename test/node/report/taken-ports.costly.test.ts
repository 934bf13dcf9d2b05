/** What nodes and clients log when another process takes the address of a member. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'
import { authorityOf, securityOf } from '../../../src/sim/keys.ts'
import { freePorts, LogLines, startNode as startRealNode, until } from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'

/** The machines "hub" and "host". After `replace`, the process at "host" has other settings. */
async function scene(t, { before = {}, ...options }) {
  const log = new LogLines()
  let ofHost = before
  const sim = await simulate({
    seed: 1,
    nodes: ['hub', 'host'],
    ...options,
    wrapProcess(name, settings, world) {
      if (name.startsWith('client')) return [settings, world]
      return [{ ...settings, log, ...(name === 'host' && ofHost) }, world]
    },
  })
  t.teardown(() => sim.close())
  await sim.run(1000)
  const events = []
  for (const kind of ['link:refused', 'security:refused']) sim.node('hub').on(kind, () => events.push(kind))
  const replace = async (end, settings) => {
    await sim[end]('host')
    ofHost = settings
    await sim.restart('host')
    await sim.run(60_000)
  }
  const warnings = () => log.matching(/^(warn|error) (?!peer \S+ is dead)/)
  return { sim, log, events, replace, warnings }
}

const SUCCESSORS = {
  'another name': { name: 'new' },
  'another network': { network: 'other', seeds: [], peers: [] },
}

for (const [what, successor] of Object.entries(SUCCESSORS)) {
  for (const end of ['stop', 'crash']) {
    test(`a node of ${what} at a member's address after its ${end} emits link:refused, but no warning`, async (t) => {
      const { events, replace, warnings } = await scene(t, { seeds: ['hub'] })
      await replace(end, successor)
      t.true(events.includes('link:refused'))
      t.deepEqual(warnings(), [])
    })
  }

  test(`a node of ${what} at an address from the peers file causes a warning`, async (t) => {
    const { replace, warnings } = await scene(t, {})
    await replace('stop', successor)
    t.regex(warnings().join(), /peer host refused this node \((wrong-node|network)\)/)
  })
}

test('a node that takes over an address with the same invitation but another name causes no warning', async (t) => {
  const security = securityOf(authorityOf(1, 'sim'), 'worker-*')
  const before = { name: 'worker-1', security }
  const { events, replace, warnings } = await scene(t, { seeds: ['hub'], secure: true, before })
  await replace('stop', { name: 'worker-2', security })
  t.true(events.includes('security:refused'))
  t.deepEqual(warnings(), [])
})

test("a running member that advertises another node's address causes a wrong-node warning", async (t) => {
  const before = { advertise: ['tcp://third:7000'] }
  const { sim, warnings } = await scene(t, { nodes: ['hub', 'host', 'third'], seeds: ['hub'], before })
  await sim.run(5000)
  t.regex(warnings().join(), /peer host refused this node \(wrong-node\)/)
})

test('a client logs only that its failover node is dead when another node takes over that address', async (t) => {
  const { sim, replace } = await scene(t, { seeds: ['hub'] })
  const client = await sim.client({ seeds: ['hub'] })
  await sim.run(2000)
  await sim.stop('hub')
  await sim.run(2000)
  t.is(client.node, 'host')
  await replace('crash', { name: 'new' })
  const warnings = sim.trace.filter((line) => line.includes('client-1 log warn'))
  t.is(warnings.length, 1)
  t.regex(warnings[0], /peer host is dead: .*This is "new", not "host"/)
})

test('a seed that is down causes no warning, but a node of another network at its address does', async (t) => {
  const { sim, log, replace, warnings } = await scene(t, { seeds: ['host'] })
  await sim.run(2000)
  // The hub may have dialed before the seed listened.
  log.lines.length = 0
  await sim.stop('host')
  await sim.run(60_000)
  await sim.restart('host')
  await sim.run(5000)
  t.deepEqual(warnings(), [])
  await replace('stop', SUCCESSORS['another network'])
  t.regex(warnings().join(), /seed .*: network: This is network "other"/)
})

test('a handshake that fails on a changed key causes a warning for a seed, but not for a member that has left', async (t) => {
  const { authority } = await secureFiles(t, [])
  const start = (name, options) =>
    startRealNode(t, { invite: authority.invite(name, {}).line, bind: '127.0.0.1:0', ...options })
  const [log, lateLog] = [new LogLines(), new LogLines()]
  const all = []
  log.debug = (text) => all.push(text)
  const hub = await start('hub', { log })
  const joining = { seeds: [hub.address], bind: `127.0.0.1:${(await freePorts(1))[0]}` }
  const old = await start('old', joining)
  await until(() => hub.peers()[0]?.link === 'open', 'the link to the old member')
  await old.close()
  await start('new', joining)
  const isOfKey = (line) => /The handshake with .* failed/.test(line)
  await until(() => [...all, ...log.lines].some(isOfKey), 'the hub dials the old key')
  t.deepEqual(log.lines.filter(isOfKey), [])
  await start('late', { seeds: [old.address], log: lateLog })
  await lateLog.first(/^warn .*The handshake with .* failed/)
})
