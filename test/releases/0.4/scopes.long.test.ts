/** Certificates with scopes beside the releases that do not know them: 0.4 and those before it. */

import test from 'ava'
import { freePorts, HANGS_MS, local, temporaryFolder, until } from '../../support/mesh.ts'
import { loadRelease, today } from '../../support/release.ts'
import { withRelease as with03 } from '../0.3/release.ts'
import { withRelease } from './release.ts'

const SCOPES = { publish: ['a/#'], subscribe: ['a/#'], write: ['a/'] }

async function clientAt(t, { ofNode, ofClient }, authority, invite) {
  const options = { name: 'alpha', bind: local(0), seeds: [], invite: authority.invite('alpha').line }
  const node = await ofNode.library.createNode(options)
  t.teardown(() => node.close({ drain: 0 }))
  node.handle('greet', () => 'hello')
  const client = await ofClient.library.connect('alpha', { seeds: [node.address], invite, timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

const outcomes = async (...tries) =>
  (await Promise.allSettled(tries)).map(({ reason }) => reason?.code ?? 'ok').join(' ')

for (const [name, macro] of [
  ['0.2', loadRelease('0.2')],
  ['0.3', with03],
  ['0.4', withRelease],
]) {
  test.serial(
    `a ${name} node ignores a client's scopes, and permits only the verbs in its allow list`,
    macro,
    async (t, release) => {
      for (const allow of [undefined, ['greet']]) {
        const authority = today.library.Authority.create('shop')
        const { line } = authority.invite('till', { client: true, allow, ...SCOPES })
        const till = await clientAt(t, { ofNode: release, ofClient: today }, authority, line)
        t.is(await outcomes(till.ping(), till.call('greet')), allow ? 'ok ok' : 'ok NOT_ALLOWED')
        const tries = [till.publish('a/b', 1), till.subscribe('a/b'), till.store.get('a/b'), till.status()]
        t.is(await outcomes(...tries), 'NOT_ALLOWED NOT_ALLOWED NOT_ALLOWED NOT_ALLOWED')
      }
    },
  )

  test.serial(
    `scopes are enforced for a ${name} client, and both versions read each other's authority file`,
    macro,
    async (t, release) => {
      const old = release.library.Authority.create('shop')
      const former = old.invite('sensor', { client: true, allow: ['publish'] }).line
      const authority = today.library.Authority.parse(old.toFile())
      const versions = { ofNode: today, ofClient: release }
      const till = await clientAt(
        t,
        versions,
        authority,
        authority.invite('till', { client: true, ...SCOPES }).line,
      )
      const sensor = await clientAt(t, versions, authority, former)
      const tries = [till.publish('a/b', 1), till.subscribe('a/+', () => {}), sensor.publish('b', 1)]
      t.is(await outcomes(...tries), 'ok ok ok')
      t.is(await outcomes(till.publish('b', 1), till.subscribe('#')), 'NOT_ALLOWED NOT_ALLOWED')
      t.notThrows(() => release.library.Authority.parse(authority.toFile()))
    },
  )
}

/** A secure mesh with a node for each release. Its clients reach the first one, and may move. */
async function meshOf(t, releases) {
  const authority = today.library.Authority.create('shop')
  const names = Object.keys(releases)
  const ports = await freePorts(names.length)
  const invites = names.map((name, index) => authority.invite(name, { address: local(ports[index]) }).line)
  const nodes = {}
  async function start(name) {
    const store = name === 'new' ? { store: { dir: temporaryFolder(t) } } : {}
    nodes[name] = await releases[name].library.createNode({ invite: invites[names.indexOf(name)], ...store })
    t.teardown(() => nodes[name].close({ drain: 0 }))
  }
  for (const name of names) await start(name)
  const isMet = (node) => node.peers().filter(({ state }) => state === 'alive').length === names.length - 1
  await until(() => Object.values(nodes).every(isMet), 'the nodes have met')
  async function connect(rights, options = {}) {
    const invite = authority.invite('till-*', { client: true, ...rights }).line
    const client = await today.library.connect({ invite, seeds: [authority.seeds[0]], ...options })
    t.teardown(() => client.close({ drain: 0 }))
    return client
  }
  return { nodes, connect, restart: start }
}

const ALL_SCOPES = { ...SCOPES, group: ['mail'] }
const SCOPED = {
  publish: (till) => till.publish('a/b', 1),
  subscribe: (till) => till.subscribe('a/b', () => {}),
  retained: (till) => till.retained('a/b'),
  group: (till) => till.subscribe('a/b', () => {}, { group: 'mail' }),
  get: (till) => till.store.get('a/b'),
  put: (till) => till.store.put('a/b', 1),
  update: (till) => till.store.update('a/b', () => 2),
  watch: (till) => till.store.watch('a/').next(),
  lock: (till) => till.store.lock('a/b', () => {}),
}

test.serial(
  'N8: when a 0.4 node refuses a scoped operation, the client retries it at a newer node',
  withRelease,
  async (t, old) => {
    const { nodes, connect } = await meshOf(t, { old, other: old, new: today })
    await nodes.new.store.put('a/b', 0, { deadline: HANGS_MS })
    for (const [name, use] of Object.entries(SCOPED)) {
      const till = await connect(ALL_SCOPES)
      await t.notThrowsAsync(use(till), undefined, name)
      t.is(till.node, 'new', name)
    }
  },
)

test.serial(
  'N8: publishes that a 0.4 node refuses for lack of scopes arrive in order through a newer node',
  withRelease,
  async (t, old) => {
    const { nodes, connect } = await meshOf(t, { old, new: today })
    const got = []
    await nodes.new.subscribe('a/b', (number) => void got.push(number))
    const till = await connect(SCOPES)
    const numbers = Array.from({ length: 200 }, (_, number) => number)
    await Promise.all(numbers.map((number) => till.publish('a/b', number)))
    await until(() => got.length >= numbers.length, 'all have arrived')
    t.deepEqual(got, numbers)
  },
)

test.serial(
  'N8: with only 0.4 nodes, a scoped operation rejects with NOT_ALLOWED and asks for an upgrade',
  withRelease,
  async (t, old) => {
    const { connect } = await meshOf(t, { old, other: old })
    for (const till of [await connect(ALL_SCOPES), await connect(ALL_SCOPES, { move: false })])
      for (const [name, use] of Object.entries(SCOPED)) {
        const { code, message } = await t.throwsAsync(use(till))
        t.is(code, 'NOT_ALLOWED', name)
        t.regex(message, /: "old" runs a release without scopes; upgrade it$/)
      }
  },
)

test.serial(
  'N8: with only 0.4 nodes, a refused scoped publish does not interrupt an allowed subscription',
  withRelease,
  async (t, old) => {
    const { nodes, connect } = await meshOf(t, { old, other: old })
    const till = await connect({ allow: ['subscribe'], publish: ['a/#'] })
    const got = []
    await till.subscribe('news', (value) => void got.push(value), { onGap: (gap) => void got.push(gap) })
    t.is(await outcomes(till.publish('a/b', 1)), 'NOT_ALLOWED')
    await nodes.old.publish('news', 1)
    await until(() => got.length > 0, 'it has arrived')
    t.deepEqual([till.node, got], ['old', [1]])
  },
)

test.serial(
  'N8: a scoped publish at a 0.4 node waits until the only newer node has restarted',
  withRelease,
  async (t, old) => {
    const { nodes, connect, restart } = await meshOf(t, { old, new: today })
    const till = await connect(SCOPES)
    const got = []
    await till.subscribe('a/news', (value) => void got.push(value), { history: 1, onGap: () => {} })
    await till.publish('a/b', 1)
    await nodes.new.close()
    await until(() => till.node === 'old', 'the move')
    // A verb that no node has served fails when the search has ended.
    t.is(await outcomes(till.retained('a/b')), 'NOT_ALLOWED')
    const published = till.publish('a/news', 'back', { timeout: HANGS_MS })
    await restart('new')
    await published
    await until(() => got.length > 0, 'the subscription has gone on')
    t.deepEqual(got, ['back'])
  },
)

test.serial(
  'N8: a client stays at a 0.4 node until an operation needs a scope, then moves to a newer one',
  withRelease,
  async (t, old) => {
    const { nodes, connect } = await meshOf(t, { old, new: today })
    const till = await connect({ allow: ['subscribe'], publish: ['a/#'] })
    const got = []
    await till.subscribe('a/b', (value) => void got.push(value), { history: 1, onGap: () => {} })
    t.is(await outcomes(till.status()), 'NOT_ALLOWED')
    t.is(till.node, 'old')
    await till.publish('a/b', 1)
    await until(() => got.length > 0, 'the subscription has followed')
    t.deepEqual([till.node, got], [nodes.new.name, [1]])
  },
)

for (const [name, macro, allow] of [
  ['0.2', loadRelease('0.2'), ['status']],
  ['0.3', with03, []],
])
  test.serial(
    `N8: a scoped client moves from a ${name} node to a newer one for publish() and store.put()`,
    macro,
    async (t, old) => {
      const { connect } = await meshOf(t, { old, new: today })
      for (const use of [SCOPED.publish, SCOPED.put]) {
        const till = await connect({ allow, ...SCOPES })
        await use(till)
        t.is(till.node, 'new')
      }
    },
  )
