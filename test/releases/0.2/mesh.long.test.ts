/** Nodes of release 0.2 and of today in one mesh, because users update a mesh node by node. */

import { once } from 'node:events'
import test, { type ExecutionContext } from 'ava'
import { dial, valueIn } from '../../support/foreign-client.ts'
import { HANGS_MS, local, peersOf, portOf, until } from '../../support/mesh.ts'
import { type Library, loadRelease, type Node, type NodeOptions, today } from '../../support/release.ts'

const withRelease = loadRelease('0.2')

/** Larger than one ZeroMQ message, so that it travels in chunks. */
const LARGE_BYTES = 2 * 1024 * 1024

/** How nodes and clients get into a mesh. */
interface Entry {
  readonly node: { readonly invite?: string }
  readonly client: { readonly invite?: string }
}

function plain(): Entry {
  return { node: {}, client: {} }
}

function secure({ Authority }: Library): Entry {
  const authority = Authority.create('versions')
  return {
    node: { invite: authority.invite('*').line },
    client: { invite: authority.invite('guest', { client: true, allow: ['*'] }).line },
  }
}

/** Starts a node that knows one member, and says what it hears. */
async function join(
  t: ExecutionContext,
  { createNode }: Library,
  options: NodeOptions & { readonly name: string },
  heard: string[],
): Promise<Node> {
  const node = await createNode({ bind: local(0), ...options })
  t.teardown(() => node.close({ drain: 0 }))
  node.handle('greet', (body, { from }) => `${node.name} greets ${from}: ${body}`)
  node.handle('note', (_, { from }) => void heard.push(`${from} sent a note to ${node.name}`))
  node.handle('size', (body: Uint8Array) => body)
  node.handle(`echo.${node.name}`, (body) => body, { concurrency: 2 })
  node.handle('fail', () => Promise.reject(Object.assign(new Error('no stock'), { code: 'E_STOCK' })))
  await node.subscribe('news/+', (value) => void heard.push(`${value} reached ${node.name}`))
  return node
}

/** Everything that one node can do with another. */
async function talk(t: ExecutionContext, from: Node, to: Node): Promise<void> {
  const greeting = await from.call('greet', 'hello', { to: to.name, headers: { tenant: 'a' } })
  t.is(greeting, `${to.name} greets ${from.name}: hello`)
  t.is((await from.send('note', undefined, { to: to.name })).outcome, 'delivered')
  const large = (await from.call('size', Buffer.alloc(LARGE_BYTES, 7), { to: to.name })) as Buffer
  t.is(large.length, LARGE_BYTES)
  // Without `to`: the caller must have understood who offers this service.
  const body = { at: new Date(1e12), bytes: Buffer.from('ab'), list: [1.5, null, 'größer'] }
  t.deepEqual(await from.call(`echo.${to.name}`, body, { wait: HANGS_MS }), body)
  const records = Array.from({ length: 600 }, (_, id) => ({ id: id - 300, name: `item ${id}`, ...body }))
  t.deepEqual(await from.call(`echo.${to.name}`, records, { to: to.name }), records)
  const error = await t.throwsAsync(from.call('fail', undefined, { to: to.name }), { message: /no stock/ })
  t.like(error, { remoteCode: 'E_STOCK' })
}

/** Four nodes. Each joins through a node of the other version. */
async function mixedMesh(t: ExecutionContext, earlier: Library, entry: Entry) {
  const heard: string[] = []
  const nodes: Node[] = []
  const start = async (name: string, library: Library): Promise<Node> => {
    const seeds = nodes.slice(-1).map((node) => node.address)
    const node = await join(t, library, { ...entry.node, name, seeds }, heard)
    nodes.push(node)
    const seesAll = (each: Node): boolean =>
      each.peers().filter(({ state, link }) => state === 'alive' && link === 'open').length ===
      nodes.length - 1
    await until(() => nodes.every(seesAll), `all see ${name}`)
    return node
  }
  await start('alpha', earlier)
  const bravo = await start('bravo', today.library)
  const charlie = await start('charlie', earlier)
  await start('delta', today.library)
  return { nodes, heard, start, bravo, charlie }
}

for (const [mode, enter] of Object.entries({ plain, secure })) {
  test.serial(
    `calls, sends, broadcasts and topics work between 0.2 and current nodes in a ${mode} mesh`,
    withRelease,
    async (t, { library }) => {
      const { nodes, heard } = await mixedMesh(t, library, enter(library))
      const pairs = nodes.flatMap((from) =>
        nodes.filter((to) => to !== from).map((to) => [from, to] as const),
      )
      for (const [from, to] of pairs) await talk(t, from, to)
      for (const node of nodes) {
        t.like(await node.broadcast('greet', 'all'), { ok: true, expected: 3 })
        await node.publish(`news/${node.name}`, node.name)
      }
      const expected = [
        ...pairs.map(([from, to]) => `${from.name} sent a note to ${to.name}`),
        ...nodes.flatMap((from) => nodes.map((to) => `${from.name} reached ${to.name}`)),
      ]
      await until(() => heard.length >= expected.length, 'all notes and news')
      t.deepEqual(heard.sort(), expected.sort())
      for (const node of nodes) {
        const history: unknown[] = []
        await node.subscribe('news/#', (value) => void history.push(value), { history: 1 })
        await until(() => history.length >= nodes.length, `the history at ${node.name}`)
        t.deepEqual(history.sort(), ['alpha', 'bravo', 'charlie', 'delta'])
      }
    },
  )

  // Not serial, because a task waits for seconds before it moves.
  test(
    `a task of run() moves between 0.2 and current nodes as one instance, in a ${mode} mesh`,
    withRelease,
    async (t, { library }) => {
      const { nodes } = await mixedMesh(t, library, enter(library))
      const running = new Set<Node>()
      const offer = (node: Node) =>
        node.run('clock', async (signal) => {
          running.add(node)
          await once(signal, 'abort')
          running.delete(node)
        })
      const offers = new Map(nodes.map((node) => [node, offer(node)]))
      while (offers.size > 0) {
        const runner = await until(
          () => running.size === 1 && [...running].find((node) => offers.has(node)),
          'exactly one runs the task',
        )
        // A version that does not understand the offers of the other one starts a second copy.
        await Promise.all(nodes.map((node) => node.broadcast('greet', 'all')))
        await until(() => running.size === 1, 'there is no second copy')
        offers.get(runner)?.()
        offers.delete(runner)
      }
      await t.notThrowsAsync(until(() => running.size === 0, 'the task ends'))
    },
  )

  test.serial(
    `clients work at nodes of the other version, and a 0.2 node can be upgraded, in a ${mode} mesh`,
    withRelease,
    async (t, { library }) => {
      // Here the invitations are of today, so 0.2 must read them.
      const entry = enter(today.library)
      const { nodes, start, bravo, charlie } = await mixedMesh(t, library, entry)
      for (const [{ connect }, node] of [
        [library, bravo],
        [today.library, charlie],
      ] as const) {
        const client = await connect({ ...entry.client, seeds: [node.address], timeout: HANGS_MS })
        t.teardown(() => client.close({ drain: 0 }))
        t.is(await client.call('echo.delta', 'hello', { wait: HANGS_MS }), 'hello')
        const values: unknown[] = []
        await client.subscribe(`guest/${node.name}`, (value) => void values.push(value))
        await client.publish(`guest/${node.name}`, 7)
        t.is(await until(() => values[0], 'the client gets its value'), 7)
      }
      await nodes.shift()?.close()
      await start('alpha', today.library)
      t.is(await charlie.call('greet', 'again', { to: 'alpha' }), 'alpha greets charlie: again')
    },
  )
}

for (const makeEntry of [plain, secure]) {
  test(
    `a client fails over to another 0.2 node when its only seed closes (${makeEntry.name} mesh)`,
    withRelease,
    async (t, release) => {
      const entry = makeEntry(release.library)
      const seed = await join(t, release.library, { ...entry.node, name: 'seed' }, [])
      const seeds = [seed.address]
      const other = await join(t, release.library, { ...entry.node, name: 'other', seeds }, [])
      await other.ready(HANGS_MS)
      await seed.call('greet', 'hello', { to: 'other' })
      const client = await today.library.connect({ ...entry.client, seeds, timeout: HANGS_MS })
      t.teardown(() => client.close({ drain: 0 }))
      // The client has asked two questions of its own when these are answered.
      await client.ping()
      await client.ping()
      await seed.close()
      t.is(await client.call('echo.other', 7, { idempotent: true, deadline: HANGS_MS }), 7)
      t.is(client.node, 'other')
    },
  )
}

test(
  'the minimal client described in protocol.md can call, subscribe and publish at a 0.2 node',
  withRelease,
  async (t, { library }) => {
    const peers = await peersOf(['old'])
    const node = await library.createNode({ name: 'old', peers })
    t.teardown(() => node.close({ drain: 0 }))
    node.handle('bytes', (count) => Buffer.alloc(count))
    const client = dial(local(portOf(peers, 'old')))
    t.teardown(() => client.close())
    t.is((await client.order('call', 'bytes', {}, 100_000)).length, 100_000)
    const { next } = await client.order('subscribe', 'id', 'news/#', 0, 0)
    t.like(await client.order('publish', 'news/eu', {}, 'hello'), { seq: 1, ok: true })
    const { items } = await client.order('subscribe', 'id', 'news/#', 0, next)
    t.deepEqual(items.map(valueIn), ['hello'])
  },
)
