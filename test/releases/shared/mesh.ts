/** Nodes and clients of a release and of today in one mesh, because users update a mesh node by node. */

import test, { type ExecutionContext } from 'ava'
import { connectAsync } from 'mqtt'
import { HANGS_MS, local, signal, temporaryFolder, until, within } from '../../support/mesh.ts'
import { mqttOf, type NodeOptions, today, type Version } from '../../support/release.ts'
import type { Release } from './release.ts'

type Sockets = NodeOptions['sockets']

/** The first of each list is that of the member "here" and the client, the second that of "there". */
interface Pair {
  readonly versions: readonly [Version, Version]
  readonly sockets?: readonly [Sockets, Sockets]
}

type Check = (t: ExecutionContext, pair: Pair) => Promise<void>

export const BODY = { at: new Date(1e12), bytes: Buffer.from('ab'), list: [1.5, null, 'größer'] }
export const PATIENT = { wait: HANGS_MS, timeout: HANGS_MS }
/** Together, they are more than a stream or a publisher may be ahead. */
export const PARTS = Array.from({ length: 30 }, (_, index) => Buffer.alloc(100_000, index))

function offer(node) {
  const { name } = node
  node.handle(`${name}.echo`, (body, { headers }) => ({ body, tenant: headers.tenant }))
  node.handle(`${name}.fail`, () => Promise.reject(Object.assign(new Error('no stock'), { code: 'E_STOCK' })))
  node.handle(`${name}.mirror`, async function* (_, { input }) {
    yield* input
  })
  node.handle(`${name}.size`, async (_, { input }) => Buffer.concat(await all(input)).length)
  node.handle(`${name}.breaks`, async function* () {
    yield 1
    throw new Error('torn')
  })
}

export async function all(items, count = Number.POSITIVE_INFINITY) {
  const list = []
  for await (const item of items) if (list.push(item) === count) break
  return list
}

/** The member "here" of one version, and "there" of the other. The client is like "here", but at "there". */
export async function mixedMesh(t, pair: Pair, { isSecure = false, store } = {}) {
  const [own, other] = pair.versions
  const [near, far] = pair.sockets?.map((sockets) => ({ sockets })) ?? []
  const authority = isSecure ? own.library.Authority.create('versions') : undefined
  const start = async ({ library }, options) => {
    const invite = authority?.invite(options.name).line
    const node = await library.createNode({ bind: local(0), invite, ...options })
    t.teardown(() => node.close({ drain: 0 }))
    offer(node)
    return node
  }
  const there = await start(other, { name: 'there', seeds: [], store, ...far })
  const seeds = [there.address]
  const here = await start(own, { name: 'here', seeds, ...near })
  await here.ready(HANGS_MS)
  await there.call('here.echo', 1, PATIENT)
  const invite = authority?.invite('guest', { client: true, allow: ['*'] }).line
  const client = await own.library.connect('there', { seeds, invite, timeout: HANGS_MS, ...near })
  t.teardown(() => client.close({ drain: 0 }))
  if (pair.sockets) t.like(await Promise.all([here.status(), there.status()]), [near, far])
  return { here, there, client }
}

async function useServices(t, user, name) {
  const echoed = await user.call(`${name}.echo`, BODY, { ...PATIENT, headers: { tenant: 'a' }, key: 'k' })
  t.deepEqual(echoed, { body: BODY, tenant: 'a' })
  const large = Buffer.concat(PARTS)
  t.true(large.equals((await user.call(`${name}.echo`, large, PATIENT)).body))
  const failure = await t.throwsAsync(user.call(`${name}.fail`, 1, PATIENT))
  t.like(failure, { code: 'HANDLER_FAILED', remote: { message: 'no stock', code: 'E_STOCK' } })
  t.true(
    large.equals(Buffer.concat(await all(user.stream(`${name}.mirror`, 1, { ...PATIENT, input: PARTS })))),
  )
  t.is(await user.call(`${name}.size`, 1, { ...PATIENT, input: PARTS }), large.length)
  const torn = user.stream(`${name}.breaks`, 1, PATIENT)
  t.is((await torn.next()).value, 1)
  await t.throwsAsync(torn.next(), { code: 'HANDLER_FAILED', message: /torn/ })
}

async function servesCalls(t, pair, options) {
  const { here, client } = await mixedMesh(t, pair, options)
  await useServices(t, here, 'there')
  // Through its node, and at it.
  for (const name of ['here', 'there']) await useServices(t, client, name)
  t.is((await here.send('there.echo', 1, { to: 'there' })).outcome, 'delivered')
  t.like(await here.broadcast('there.echo', 1), { ok: true, expected: 1 })
}

async function carriesBurst(t, pair) {
  const { here, there, client } = await mixedMesh(t, pair)
  for (const [topic, publisher] of Object.entries({ member: here, client })) {
    const readers = [here, there, client]
    const subscriptions = await Promise.all(readers.map((each) => each.subscribe(`${topic}/#`)))
    const reading = Promise.all(subscriptions.map((each) => all(each, PARTS.length)))
    for (const part of PARTS) await publisher.publish(`${topic}/a`, part, { whenSlow: 'wait' })
    for (const messages of await reading)
      t.deepEqual(
        messages.map(({ value, seq }) => [seq, value[0], value.length]),
        PARTS.map((part, index) => [index + 1, index, part.length]),
      )
    await publisher.publish(`${topic}/a`, BODY, { headers: { tenant: 'a' }, until: 'all' })
    for (const reader of readers) {
      const history = []
      await reader.subscribe(`${topic}/+`, (value, about) => history.push({ value, ...about }), {
        history: 1,
      })
      // A subscription may begin a round trip early.
      const last = await until(() => history.find(({ seq }) => seq > PARTS.length), 'the history')
      t.like(last, { value: BODY, seq: PARTS.length + 1, headers: { tenant: 'a' } })
    }
  }
}

async function sharesRetained(t, pair) {
  const { here, there, client } = await mixedMesh(t, pair)
  const users = [here, there, client]
  for (const [turn, writer] of users.entries()) {
    await writer.publish('lamp', { ...BODY, turn }, { retain: true, until: 'all' })
    for (const reader of users) {
      t.deepEqual(await reader.retained('lamp'), { ...BODY, turn })
      const [first] = await all(await reader.subscribe('lamp', { retained: true }), 1)
      t.like(first, { value: { turn }, replayed: true })
    }
  }
  await here.publish('lamp', undefined, { retain: true, until: 'all' })
  for (const reader of users) t.is(await reader.retained('lamp'), undefined)
  await here.publish('door', 'open', { retain: true })
  await here.will('status', 'offline')
  const wills = all(await client.subscribe('status'), 1)
  await here.close({ drain: HANGS_MS })
  t.like(await wills, [{ value: 'offline', from: 'here' }])
  t.is(await there.retained('door'), 'open')
}

async function sharesStore(t, pair) {
  const { here, there, client } = await mixedMesh(t, pair, { store: { dir: temporaryFolder(t) } })
  for (const [key, { store }] of Object.entries({ member: here, client })) {
    const watch = store.watch(key, { deadline: HANGS_MS })
    t.like((await watch.next()).value, { reset: true })
    const { revision } = await store.put(key, BODY)
    t.deepEqual(await there.store.get(key), { value: BODY, revision })
    t.like(await store.list(key), { entries: [{ key, value: BODY, revision }], more: false })
    t.like(await store.transaction({ if: { [key]: null }, put: { [key]: 1 } }), { ok: false })
    t.like(await store.transaction({ if: { [key]: revision }, delete: [key] }), { ok: true })
    t.like(await all(watch, 2), [{ changes: [{ key, value: BODY }] }, { changes: [{ key, deleted: true }] }])
  }
  const tokens = []
  // Without the lock, they would read the same count.
  const count = ({ store }) =>
    store.lock('counter', async (lock) => {
      tokens.push(lock.token)
      await store.put('count', ((await store.get('count'))?.value ?? 0) + 1, { lock })
    })
  await Promise.all([here, there, client, here, there, client].map(count))
  t.like(await client.store.get('count'), { value: 6 })
  t.true(tokens.every((token, index) => index === 0 || token > tokens[index - 1]))
  t.deepEqual(
    await all(here.store.export()).then(withoutHead),
    await all(there.store.export()).then(withoutHead),
  )
}

/** The first line has the time. */
const withoutHead = (lines) => lines.slice(1)

async function drains(t, pair) {
  const { here, there } = await mixedMesh(t, pair)
  const gate = signal()
  const log = []
  const work = async (value) => {
    log.push('begun')
    await gate.promise
    return await there.call('here.echo', value, PATIENT).then(({ body }) => log.push(body) && body)
  }
  there.handle('work', work)
  await there.subscribe('work', work)
  const reply = here.call('work', 'call', PATIENT)
  await here.publish('work', 'message')
  await until(() => log.length === 2, 'both have begun')
  const closed = there.close({ drain: HANGS_MS })
  gate.resolve()
  await closed
  t.deepEqual(log.slice(2).sort(), ['call', 'message'])
  t.is(await reply, 'call')
}

/** Closes the client, and asserts that it first handles the messages that have arrived. */
export async function finishesMessages(t, client, there) {
  const [begun, go, handled] = [signal(), signal(), []]
  await client.subscribe('idle', () => {})
  await client.subscribe('rows', async (row) => {
    begun.resolve()
    await go.promise
    handled.push(row)
  })
  await Promise.all([1, 2, 3].map((row) => there.publish('rows', row)))
  await begun.promise
  const closed = client.close({ drain: 2 * HANGS_MS })
  go.resolve()
  await within(HANGS_MS, closed, 'the close')
  t.deepEqual(handled, [1, 2, 3])
}

async function joinsDevices(t, pair) {
  const { here, there, client } = await mixedMesh(t, pair)
  const [near, far] = await Promise.all(
    [here, there].map((node, index) => mqttOf(pair.versions[index]).serveMqtt(node, { port: 0 })),
  )
  const device = async ({ urls }, options) => {
    const connected = await connectAsync(urls[0], { reconnectPeriod: 0, ...options })
    t.teardown(() => connected.end(true))
    return connected
  }
  const lamp = await device(near, { clientId: 'lamp', will: { topic: 'home/will', payload: 'gone', qos: 1 } })
  await lamp.publishAsync('home/lamp', 'ON', { qos: 1, retain: true })
  t.is(await client.retained('home/lamp', { as: 'text' }), 'ON')
  const panel = await device(far, { clientId: 'panel' })
  const heard = []
  panel.on('message', (topic, payload, { retain, qos }) => heard.push(`${topic} ${payload} ${retain} ${qos}`))
  await panel.subscribeAsync('home/#', { qos: 2 })
  await until(() => heard.length === 1, 'the retained value')
  await lamp.publishAsync('home/switch', 'pressed', { qos: 2 })
  await until(() => heard.length === 2, 'the message of the device')
  await here.publish('home/rule', { on: true })
  await until(() => heard.length === 3, 'the message of the program')
  lamp.stream.destroy()
  await until(() => heard.length === 4, 'the will')
  t.deepEqual(heard, [
    'home/lamp ON true 1',
    'home/switch pressed false 2',
    'home/rule {"on":true} false 1',
    'home/will gone false 1',
  ])
  await device(near, { clientId: 'panel' })
  await until(() => !panel.connected, 'one client id has one connection')
}

/** Runs a test in both directions. `sockets` are those of the first and the second version in its title. */
export function bothWays({ name, withRelease }: Release, sockets?: Pair['sockets']) {
  const kinds = sockets ? ` (sockets: ${sockets.join(' with ')})` : ''
  return (title: string, check: Check): void => {
    test.serial(`${title} (current with ${name})${kinds}`, withRelease, (t, release) =>
      check(t, { versions: [today, release], sockets }),
    )
    test.serial(`${title} (${name} with current)${kinds}`, withRelease, (t, release) =>
      check(t, { versions: [release, today], sockets }),
    )
  }
}

interface MeshOptions {
  readonly sockets?: Pair['sockets']
  /** Whether the MQTT endpoint of the release cannot run here. */
  readonly skipsMqtt?: (t: ExecutionContext) => boolean
}

export function testMesh(release: Release, { sockets, skipsMqtt }: MeshOptions = {}): void {
  const both = bothWays(release, sockets)
  both('calls, streams and uploads work across versions in a plain mesh', servesCalls)
  // Direct sockets cannot be used with an invitation.
  if (!sockets?.includes('direct'))
    both('calls, streams and uploads work across versions in a secure mesh', (t, pair) =>
      servesCalls(t, pair, { isSecure: true }),
    )
  both('a burst of topic messages arrives complete and in order, and history is replayed', carriesBurst)
  both(
    'retained values can be read, replaced, cleared and handed over, and a will is delivered',
    sharesRetained,
  )
  both('store reads, writes, watches and locks work across versions', sharesStore)
  both('node.close() first finishes the calls and messages that the node has accepted', drains)
  both('MQTT devices at endpoints of different versions exchange messages and wills', async (t, pair) => {
    if (!skipsMqtt?.(t)) await joinsDevices(t, pair)
  })
}
