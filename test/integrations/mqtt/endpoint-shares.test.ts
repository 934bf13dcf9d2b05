/** Shared subscriptions as members of the groups of the mesh (Q10). */

import test from 'ava'
import { hashPassword } from '../../../src/integrations/mqtt/auth/passwords.ts'
import { hostOf } from '../../../src/node/host.ts'
import { signal, until } from '../../support/mesh.ts'
import { sleeper, wake } from './cluster/scene.ts'
import { device, hello, oneEndpoint, packet, Raw, subscriber, twoEndpoints } from './endpoint-scene.ts'

const JOBS = { filter: '$share/g/jobs/+' }
const numbers = (count) => Array.from({ length: count }, (_, index) => `${index}`)
const sorted = (lines) => lines.map((line) => line.split(' ')[1]).sort((one, other) => one - other)
const codesOf = ({ client }, ...filters) =>
  new Promise((resolve) =>
    client.subscribe(filters, { qos: 2 }, (error, _granted, suback) =>
      resolve((suback ?? error.packet).granted),
    ),
  )

/** A member that acknowledges nothing. */
async function mute(t, { port }) {
  const raw = new Raw(t, port, hello('mute', { isClean: false }), packet(0x82, [0, 1], JOBS.filter, [1]))
  await raw.has('9003000101')
  return raw
}

test('Q10: MQTT 3.1.1 and 5 devices on two nodes share a subscription, at QoS 1, without retained values', async (t) => {
  const [alpha, bravo] = await twoEndpoints(t)
  await alpha.node.publish('jobs/old', 'kept', { retain: true, until: 'all' })
  const members = [await device(t, alpha), await device(t, bravo, { protocolVersion: 5 })]
  for (const member of members) t.deepEqual(await codesOf(member, JOBS.filter), [1])
  const other = await subscriber(t, bravo, { filter: '$share/another näme/jobs/+' })
  for (const text of numbers(200)) await alpha.node.publish('jobs/a', text, { headers: { 'mqtt-qos': '2' } })
  const all = () => members.flatMap(({ lines }) => lines)
  await until(() => all().length >= 200, 'all have come')
  t.deepEqual(sorted(await other.got(200)), numbers(200))
  t.deepEqual(sorted(all()), numbers(200))
  t.true(members.every(({ lines }) => lines.length > 0 && lines.every((line) => line.endsWith(' q1'))))
})

for (const how of ['disconnects', 'stalls'])
  test(`Q10: unacknowledged shared messages of a device that ${how} move to another device for good`, async (t) => {
    const [alpha, bravo] = await twoEndpoints(t, how === 'stalls' ? { limits: { stalledMs: 1000 } } : {})
    const raw = await mute(t, alpha)
    // In one turn, so that the device has all three before it counts as stalled.
    await Promise.all(numbers(3).map((text) => alpha.node.publish('jobs/a', text)))
    await raw.has('000332')
    const other = await subscriber(t, bravo, JOBS)
    if (how === 'disconnects') raw.socket.destroy()
    t.deepEqual(sorted(await other.got(3)), numbers(3))
    const back = new Raw(t, alpha.port, hello('mute', { isClean: false }), packet(0xc0))
    await back.has('d000')
    t.is(back.hex, '20020100d000')
  })

test('Q10: a $share group is separate from the mesh group of the same name, unless listed in groups', async (t) => {
  const alpha = await oneEndpoint(t)
  const { got } = await subscriber(t, alpha, JOBS)
  const handled = []
  await alpha.node.subscribe('jobs/+', (text) => void handled.push(text), { group: 'g' })
  await t.throwsAsync(alpha.node.subscribe('jobs/+', { group: '$g' }), { code: 'INVALID_ARGUMENT' })
  for (const text of numbers(20)) await alpha.node.publish('jobs/a', text)
  await until(() => handled.length === 20, 'the program has all')
  t.deepEqual(sorted(await got(20)), numbers(20))
})

test('Q10: a group listed in groups is shared by devices and node.subscribe, and honors orderBy', async (t) => {
  const alpha = await oneEndpoint(t, { groups: ['g'] })
  const raw = await mute(t, alpha)
  await alpha.node.publish('jobs/a', '0')
  await raw.has('000130')
  const handled = []
  await alpha.node.subscribe('jobs/+', (text) => void handled.push(text), { group: 'g', orderBy: 'topic' })
  await alpha.node.publish('jobs/a', '1')
  await until(() => hostOf(alpha.node).meter.figures().groups[0].waiting === 1, 'it waits for its key')
  raw.socket.destroy()
  await until(() => handled.length === 2, 'the program has both')
  t.deepEqual(handled, ['0', '1'])
})

test('Q10: SUBACK refuses a shared subscription that is forbidden, malformed or beyond sharedBytes', async (t) => {
  const user = { name: 'u', hash: await hashPassword('secret'), subscribe: ['hall/jobs/+', 'office/#'] }
  const options = { topics: 'hall/#', groups: ['named'], limits: { sharedBytes: 50 } }
  const alpha = await oneEndpoint(t, { ...options, users: { version: 1, users: [user] } })
  const member = await device(t, alpha, { protocolVersion: 5, username: 'u', password: 'secret' })
  const codes = (...filters) => codesOf(member, ...filters.map((filter) => `$share/${filter}`))
  t.deepEqual(await codes('a/hall/#', 'a/office/#', '+/hall/jobs/+', '/hall/jobs/+'), [135, 135, 143, 143])
  t.deepEqual(await codes('a/hall/jobs/+', 'b/hall/jobs/+', 'named/hall/jobs/+'), [1, 151, 1])
  await member.client.unsubscribeAsync(['$share/a/hall/jobs/+', '$share/named/hall/jobs/+'])
  t.deepEqual(await codes('b/hall/jobs/+'), [1])
})

test('Q10: a user who exhausts the shared subscription quota leaves capacity for other users', async (t) => {
  const hash = await hashPassword('secret')
  const users = { version: 1, users: ['a', 'b'].map((name) => ({ name, hash })) }
  const alpha = await oneEndpoint(t, { users })
  const login = (username, more = {}) =>
    device(t, alpha, { protocolVersion: 5, username, password: 'secret', ...more })
  // Each takes 256 bytes.
  const filters = (owner, count) => numbers(count).map((id) => `$share/g/${owner}/${id.padEnd(235, 'x')}`)
  const away = await login('a', {
    clientId: 'away',
    clean: false,
    properties: { sessionExpiryInterval: 600 },
  })
  t.deepEqual(await codesOf(away, ...filters('a', 17)), [...new Array(16).fill(1), 151])
  await away.client.endAsync()
  t.deepEqual(await codesOf(await login('a'), '$share/g/a/more', filters('a', 1)[0]), [151, 1])
  const other = await login('b')
  t.deepEqual(await codesOf(other, ...filters('b', 3)), [1, 1, 151])
  await alpha.node.publish(filters('b', 1)[0].slice('$share/g/'.length), 'job')
  await other.got(1)
  // Programs still have the other 4 KiB, and no more.
  const keep = (id) => alpha.node.keepFor(`p/${id.padEnd(235, 'x')}`, { group: 'gg' })
  for (const id of numbers(16)) keep(id)
  t.throws(() => keep('16'), { message: /more than 8 KiB/ })
})

test('Q10: keepFor with only a group name covers the shared subscription of an offline device', async (t) => {
  const [alpha, bravo] = await twoEndpoints(t, { groups: ['g'] })
  await sleeper(t, alpha, JOBS)
  bravo.node.keepFor({ group: 'g' })
  const keepers = () => hostOf(alpha.node).meter.figures().groups[0]?.keepers
  await until(() => keepers()?.length === 1, 'the leader knows the keeper')
  t.deepEqual(keepers(), [bravo.node.name])
})

for (const how of ['wakes at another node', 'sleeps through the end of its node'])
  test(`Q10: a shared subscription's backlog is kept for its only device, which ${how}`, async (t) => {
    const [alpha, bravo] = await twoEndpoints(t)
    await sleeper(t, alpha, JOBS)
    if (how.startsWith('wakes')) await bravo.node.publish('jobs/a', 'before', { until: 'all' })
    const close = () => alpha.node.close({ drain: 60_000 })
    const moving = how.startsWith('wakes') ? wake(t, bravo) : close().then(() => wake(t, bravo))
    for (const text of numbers(50)) await bravo.node.publish('jobs/a', text, { until: 'all' })
    const { packets } = await moving
    const expected = [...(how.startsWith('wakes') ? ['before'] : []), ...numbers(50)]
    await until(() => packets.length >= expected.length, 'all have come')
    t.deepEqual(packets.map(({ payload }) => `${payload}`).sort(), expected.sort())
    t.deepEqual([...alpha.reasons, ...bravo.reasons], [])
  })

test('Q10: a shared subscription with "no local" is a protocol error', async (t) => {
  const alpha = await oneEndpoint(t)
  const connect = packet(0x10, 'MQTT', [5, 0, 0, 0, 0], 'a')
  const raw = new Raw(t, alpha.port, connect, packet(0x82, [0, 1, 0], JOBS.filter, [4]))
  await raw.closed()
  t.is(raw.hex.slice(-8), 'e0028200')
})

test('Q10: a device finishes the backlog of its group while the only node closes', async (t) => {
  const alpha = await oneEndpoint(t)
  const { got } = await subscriber(t, alpha, JOBS)
  await Promise.all(numbers(300).map((text) => alpha.node.publish('jobs/a', text)))
  await alpha.node.close({ drain: 60_000 })
  t.deepEqual(sorted(await got(300)), numbers(300))
})

test('Q3: a closing node sends no PUBACK for a message that its group refuses, or for any later one', async (t) => {
  const { node, port } = await oneEndpoint(t)
  const [started, released] = [signal(), signal()]
  const work = () => {
    started.resolve()
    return released.promise
  }
  await node.subscribe('jobs/+', work, { group: 'g' })
  const reader = new Raw(t, port, hello('reader'), packet(0x82, [0, 1], '#', [0]))
  const raw = new Raw(t, port, hello('sensor'))
  await Promise.all([reader.has('9003000100'), raw.has('20020000'), node.publish('jobs/a', 0)])
  await started.promise
  const closed = node.close({ drain: 60_000 })
  const topics = node[Symbol.for('zmqnet.topics')]
  await until(() => topics.refuses('jobs/a'), 'the group takes no more')
  raw.send(packet(0x32, 'other', [0, 1]))
  await raw.has('40020001')
  raw.send(packet(0x32, 'jobs/a', [0, 2]), packet(0x32, 'other', [0, 3]), packet(0x30, 'jobs/last'))
  await reader.has(Buffer.from('jobs/last').toString('hex'))
  released.resolve()
  await Promise.all([closed, raw.closed()])
  t.is(raw.hex, '2002000040020001')
})
