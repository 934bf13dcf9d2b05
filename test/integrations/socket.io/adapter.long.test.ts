/**
 * Socket.IO servers that are connected by the mesh: whatever a server does reaches the clients of all
 * servers. The tests cover what Socket.IO expects of the adapters for several servers.
 */

import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { Server, type Socket } from 'socket.io'
import { type Socket as ClientSocket, io as connect } from 'socket.io-client'
import type { Node } from '../../../src/index.ts'
import { createAdapter } from '../../../src/integrations/socket.io/adapter.ts'
import { startMesh, startNode, until } from '../../support/mesh.ts'

interface Site {
  readonly server: Server
  /** Its client, at both ends. */
  readonly socket: Socket
  readonly client: ClientSocket
}

type Sites = readonly [Site, Site, Site]

async function startSite(t: ExecutionContext, node: Node): Promise<Site> {
  const http = createServer()
  const server = new Server(http, { adapter: createAdapter(node) })
  t.teardown(() => server.close())
  await once(http.listen(0, '127.0.0.1'), 'listening')
  const { port } = http.address() as AddressInfo
  const client = connect(`http://127.0.0.1:${port}`, { transports: ['websocket'], reconnection: false })
  t.teardown(() => client.disconnect())
  const [socket] = (await once(server, 'connection')) as [Socket]
  return { server, socket, client }
}

/** Three servers that know each other, with one client each. */
async function start(t: ExecutionContext): Promise<Sites> {
  const { alpha, bravo, charlie } = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  const sites = await Promise.all([alpha, bravo, charlie].map((node) => startSite(t, node)))
  await meet(sites, '/')
  return sites as unknown as Sites
}

/** Waits until each server counts all of them. */
async function meet(sites: readonly Site[], namespace: string): Promise<void> {
  for (const { server } of sites) {
    let count = 0
    const look = (): boolean => {
      void server
        .of(namespace)
        .adapter.serverCount()
        .then((current) => {
          count = current
        })
      return count >= sites.length
    }
    await until(look, `${sites.length} servers know each other`)
  }
}

/**
 * Notes what the clients get. The notes are complete when the last event of each server has arrived
 * everywhere.
 */
function listen(sites: readonly Site[]): () => Promise<unknown[][]> {
  const heard = sites.map(({ client }) => {
    const events: unknown[] = []
    client.onAny((event, ...args) => events.push(args.length === 0 ? event : [event, ...args]))
    return events
  })
  return async () => {
    for (const { server } of sites) server.emit('end')
    const ends = (events: readonly unknown[]): number => events.filter((event) => event === 'end').length
    await until(
      () => heard.every((events) => ends(events) === sites.length),
      'all clients have heard the end',
    )
    return heard.map((events) => events.filter((event) => event !== 'end'))
  }
}

test('a broadcast reaches the clients of all servers, with binary data', async (t) => {
  const sites = await start(t)
  const end = listen(sites)
  const at = new Date(0)
  sites[0].server.emit('test', 1, '2', Buffer.from([3, 4]), { at, list: [Buffer.from([5])], half: '\ud83d' })
  const event = [
    'test',
    1,
    '2',
    Buffer.from([3, 4]),
    { at: at.toJSON(), list: [Buffer.from([5])], half: '\ud83d' },
  ]
  t.deepEqual(await end(), [[event], [event], [event]])
})

test('a broadcast honors to(), except(), local, its namespace and socket.broadcast across servers', async (t) => {
  const sites = await start(t)
  const [alpha, bravo] = sites
  const end = listen(sites)
  await bravo.socket.join('room')
  alpha.server.to('room').emit('to the room')
  alpha.server.except('room').emit('to the others')
  alpha.server.local.emit('to the clients of this server')
  alpha.server.of('/elsewhere').emit('to another namespace')
  bravo.socket.broadcast.emit('to all but the sender')
  t.deepEqual(
    (await end()).map((events) => events.toSorted()),
    [
      ['to all but the sender', 'to the clients of this server', 'to the others'],
      ['to the room'],
      ['to all but the sender', 'to the others'],
    ],
  )
})

test("a broadcast in a custom namespace reaches that namespace's clients on all servers", async (t) => {
  const sites = await start(t)
  for (const { server } of sites) server.of('/custom')
  await meet(sites, '/custom')
  const clients = sites.map(({ client }) => client.io.socket('/custom'))
  await Promise.all(
    clients.map(
      (client) => client.connected || new Promise((done) => client.on('connect', () => done(true))),
    ),
  )
  const heard = Promise.all(clients.map((client) => new Promise((resolve) => client.on('test', resolve))))
  sites[0].server.of('/custom').emit('test', 'here')
  t.deepEqual(await heard, ['here', 'here', 'here'])
  for (const client of clients) client.disconnect()
})

test('a broadcast collects the acknowledgements of all clients', async (t) => {
  const [alpha, bravo, charlie] = await start(t)
  for (const [index, { client }] of [alpha, bravo, charlie].entries()) {
    client.on('number', (reply) => reply(index))
    client.on('binary', (reply) => reply(Buffer.from([index])))
    client.on('lazy', (reply) => index < 2 && reply(index))
  }
  const { server } = alpha
  t.deepEqual((await server.timeout(10_000).emitWithAck('number')).toSorted(), [0, 1, 2])
  const binary = await server.timeout(10_000).emitWithAck('binary')
  t.deepEqual(binary.map((bytes: Buffer) => bytes[0]).toSorted(), [0, 1, 2])
  t.deepEqual(await server.to('nobody').timeout(10_000).emitWithAck('number'), [])
  const late = await new Promise<[Error, number[]]>((resolve) => {
    server.timeout(1000).emit('lazy', (error: Error, replies: number[]) => resolve([error, replies]))
  })
  t.true(late[0] instanceof Error)
  t.deepEqual(late[1].toSorted(), [0, 1])
})

test('fetchSockets returns the sockets of all servers, and emitWithAck works on a remote one', async (t) => {
  const [alpha, bravo] = await start(t)
  bravo.socket.data = { user: 'Bob' }
  bravo.client.on('question', (reply) => reply('answer'))
  t.is((await alpha.server.fetchSockets()).length, 3)
  t.is((await alpha.server.local.fetchSockets()).length, 1)
  const [found] = await alpha.server.in(bravo.socket.id).fetchSockets()
  t.deepEqual(found?.data, { user: 'Bob' })
  t.deepEqual([...(found?.rooms ?? [])], [bravo.socket.id])
  t.deepEqual(found?.handshake, JSON.parse(JSON.stringify(bravo.socket.handshake)))
  t.is(await found?.timeout(10_000).emitWithAck('question'), 'answer')
})

test('socketsJoin and socketsLeave apply to the sockets of all servers', async (t) => {
  const sites = await start(t)
  const [alpha, bravo, charlie] = sites
  const rooms = (): string[] => sites.map(({ socket }) => [...socket.rooms].slice(1).toSorted().join())
  const become = (expected: string[]) =>
    until(() => String(rooms()) === String(expected), `rooms ${expected}`)
  alpha.server.socketsJoin('all')
  await become(['all', 'all', 'all'])
  alpha.server.in(bravo.socket.id).socketsJoin('one')
  await become(['all', 'all,one', 'all'])
  charlie.server.in('one').socketsLeave('all')
  await become(['all', 'one', 'all'])
  bravo.server.socketsLeave('all')
  await become(['', 'one', ''])
  t.pass()
})

test('disconnectSockets disconnects the clients of all servers, after the events emitted before it', async (t) => {
  const sites = await start(t)
  const ends = sites.map(async ({ client }) => {
    const heard: unknown[] = []
    client.on('bye', () => heard.push('bye'))
    heard.push(await new Promise((resolve) => client.on('disconnect', resolve)))
    return heard
  })
  sites[0].server.emit('bye')
  sites[0].server.disconnectSockets(true)
  for (const heard of await Promise.all(ends)) t.deepEqual(heard, ['bye', 'io server disconnect'])
})

test('serverSideEmit reaches the other servers, and serverSideEmitWithAck collects their replies', async (t) => {
  const [alpha, bravo, charlie] = await start(t)
  const heard: unknown[] = []
  for (const { server } of [alpha, bravo, charlie]) server.on('hello', (...args) => heard.push(args))
  alpha.server.serverSideEmit('hello', 'world', 1, Buffer.from([2]))
  await until(() => heard.length === 2, 'both others have heard it')
  t.deepEqual(heard, Array(2).fill(['world', 1, Buffer.from([2])]))
  bravo.server.on('question', (reply) => reply(2))
  charlie.server.on('question', (reply) => reply('3'))
  t.deepEqual((await alpha.server.serverSideEmitWithAck('question')).toSorted(), [2, '3'])
})

test('serverSideEmitWithAck does not wait for a server that closes, and the server rejoins on restart', async (t) => {
  const { alpha, bravo, peers } = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  const node = await startNode(t, { name: 'delta', peers: { ...peers, seeds: [alpha.address] } })
  await until(() => alpha.peers().length === 3, 'alpha knows delta')
  const [one, two, gone] = await Promise.all([alpha, bravo, node].map((each) => startSite(t, each)))
  const sites = [one, two, gone] as unknown as Sites
  await meet(sites, '/')
  sites[1].server.on('question', (reply) => reply(2))
  // It does not answer, but closes.
  sites[2].server.on('question', () => void node.close({ drain: 0 }))
  t.deepEqual(await sites[0].server.serverSideEmitWithAck('question'), [2])
  t.is((await sites[0].server.fetchSockets()).length, 2)
  const back = await startSite(
    t,
    await startNode(t, { name: 'delta', peers: { ...peers, seeds: [alpha.address] } }),
  )
  await meet([sites[0], sites[1], back], '/')
  t.is((await sites[0].server.fetchSockets()).length, 3)
})

test('the adapter throws INVALID_ARGUMENT for connectionStateRecovery, or a second server on one node', async (t) => {
  const { alpha } = await startMesh(t, ['alpha', 'bravo'])
  const start = (options = {}) => new Server({ adapter: createAdapter(alpha), ...options })
  const refused = { name: 'ZmqnetError', code: 'INVALID_ARGUMENT' }
  t.throws(() => start({ connectionStateRecovery: {} }), { ...refused, message: /connectionStateRecovery/ })
  const server = start()
  t.throws(() => start(), { ...refused, message: /give each server a node of its own$/ })
  await server.of('/').adapter.close()
  await start().of('/').adapter.close()
})
