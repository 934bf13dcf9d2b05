/**
 * What a release wrote opens whole. Files of LMDB depend on the machine, so it writes them in the test.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { connectAsync } from 'mqtt'
import { local, temporaryFolder } from '../../support/mesh.ts'
import { mqttOf, today } from '../../support/release.ts'
import type { Release } from './release.ts'

const VALUES = {
  'a/bytes': Buffer.from([0, 255, 10]),
  'a/date': new Date(1e12),
  'a/empty': '',
  'a/nested': { list: [1.5, null, -7, 2 ** 40, true], bytes: Buffer.from('ab'), at: new Date(0) },
  'a/null': null,
  'größe "1"\\': 'two\nlines 😀',
}
const LARGE = { ...VALUES, large: Buffer.alloc(200_000, 7) }

export async function start(t, { library }, options) {
  const node = await library.createNode({ name: 'alpha', bind: local(0), seeds: [], ...options })
  t.teardown(() => node.close({ drain: 0 }))
  return node
}

async function fill(store, values) {
  await store.put('deleted', 1)
  for (const [key, value] of Object.entries(values)) await store.put(key, value)
  await store.delete('deleted')
  return await store.lock('job', ({ token }) => token)
}

const valuesIn = ({ entries }) => Object.fromEntries(entries.map(({ key, value }) => [key, value]))

async function opensStore(t, release) {
  // With `true`, the place in the state folder must be the same, too.
  const options = { store: true, stateDir: temporaryFolder(t) }
  const old = await start(t, release, options)
  const token = await fill(old.store, LARGE)
  const [before, { id }] = [await old.store.list(), await old.store.status()]
  await old.close()
  const { store } = await start(t, today, { ...options, storeId: id })
  const now = await store.list()
  t.deepEqual(valuesIn(now), LARGE)
  t.like(now.entries, before.entries)
  t.true((await store.put('later', 1)).revision > before.revision)
  t.true((await store.lock('job', (lock) => lock.token)) > token)
}

async function importsExport(t, release, recorded) {
  const text = await recorded('export.jsonl', async () => {
    const { store } = await start(t, release, { store: { dir: temporaryFolder(t) } })
    await fill(store, VALUES)
    let lines = ''
    for await (const line of store.export()) lines += line
    return lines
  })
  const { store } = await start(t, today, { store: { dir: temporaryFolder(t) } })
  t.like(await store.import([text]), { keys: Object.keys(VALUES).length })
  t.deepEqual(valuesIn(await store.list()), VALUES)
}

async function opensRetained(t, release) {
  const stateDir = temporaryFolder(t)
  const keeper = async (version) => {
    const node = await start(t, version, { stateDir })
    node.keepFor('#', { persist: true })
    return node
  }
  const values = Object.entries(LARGE).map(([key, value]) => [key.replace(/["\\]/g, ''), value])
  const old = await keeper(release)
  const options = { retain: true, until: 'all', headers: { unit: 'C' } }
  for (const [topic, value] of [['a/date', 'replaced'], ['cleared', 1], ...values, ['cleared', undefined]])
    t.like(await old.publish(topic, value, options), { ok: true })
  await old.close()
  const node = await keeper(today)
  for (const [topic, value] of values) t.deepEqual(await node.retained(topic), value)
  t.is(await node.retained('cleared'), undefined)
  const { value } = await (await node.subscribe('a/date', { retained: true })).next()
  t.like(value, { from: 'alpha', headers: { unit: 'C' }, replayed: true })
}

async function readsUsers(t, release, recorded) {
  const users = join(temporaryFolder(t), 'users.json')
  const lamp = { name: 'lamp', password: 'größer 1', publish: ['status/lamp'], subscribe: ['hall/+'] }
  const text = await recorded('mqtt-users.txt', async () => {
    await mqttOf(release).addMqttUser(users, lamp)
    return readFileSync(users, 'utf8')
  })
  writeFileSync(users, text, { mode: 0o600 })
  // Today's must also keep the earlier users when it writes the file.
  await mqttOf(today).addMqttUser(users, { name: 'later', password: 'secret' })
  const node = await start(t, today, {})
  const { urls } = await mqttOf(today).serveMqtt(node, { port: 0, users })
  const logIn = (password) => connectAsync(urls[0], { username: 'lamp', password, reconnectPeriod: 0 })
  await t.throwsAsync(logIn('wrong'), { message: /refused/ })
  const device = await logIn(lamp.password)
  t.teardown(() => device.end(true))
  t.like(await device.subscribeAsync('hall/lamp'), [{ qos: 0 }])
  await t.throwsAsync(device.subscribeAsync('cellar/lamp'))
  await device.publishAsync('status/lamp', 'online', { qos: 1, retain: true })
  t.is(await node.retained('status/lamp', { as: 'text' }), 'online')
  await device.publishAsync('status/door', 'open', { qos: 1, retain: true })
  t.is(await node.retained('status/door'), undefined)
}

export function testData({ name, withRelease, recorded }: Release): void {
  test(
    `a store written by ${name} keeps its id, values and revisions, and fencing tokens keep rising`,
    withRelease,
    opensStore,
  )
  test(`store.import() restores all values of an export written by ${name}`, withRelease, (t, release) =>
    importsExport(t, release, recorded),
  )
  test(
    `retained values persisted by ${name} survive an upgrade, and cleared ones stay cleared`,
    withRelease,
    opensRetained,
  )
  test(
    `the passwords and permissions of an MQTT users file written by ${name} still work`,
    withRelease,
    (t, release) => readsUsers(t, release, recorded),
  )
}
