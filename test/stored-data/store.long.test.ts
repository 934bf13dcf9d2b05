/** Stores, exports and retained values of earlier commits open whole. */

import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../support/mesh.ts'
import { today } from '../support/release.ts'
import { start } from '../support/release-nodes.ts'
import { readFixture } from './fixtures.ts'
import { testWriters } from './writers.ts'

const HOUR = 3_600_000
const VALUES = {
  'a/bytes': Buffer.from([0, 255, 10]),
  'a/date': new Date(1e12),
  'a/empty': '',
  'a/nested': { list: [1.5, null, -7, 2 ** 40, true], bytes: Buffer.from('ab'), at: new Date(0) },
  'a/null': null,
  'größe "1"\\': 'two\nlines 😀',
}
const LARGE = { ...VALUES, large: Buffer.alloc(200_000, 7) }

const newStore = (t) => ({ store: { dir: temporaryFolder(t) } })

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

/** The lifetime of each key, in whole hours. */
async function lifetimesIn(store, prefix = '') {
  const { entries } = await store.list(prefix)
  return Object.fromEntries(
    entries.map(({ key, expiresIn }) => [key, expiresIn && Math.round(expiresIn / HOUR)]),
  )
}

testWriters('store', 'a store keeps its id, values and revisions, and fencing tokens keep rising', opensStore)
testWriters('store', 'persisted retained values are kept, and cleared ones stay cleared', opensRetained)

testWriters('store', 'a persisted retained value of 1 MiB is intact', async (t, release) => {
  const [stateDir, picture] = [temporaryFolder(t), Buffer.alloc(2 ** 20 - 1000, 7)]
  const old = await start(t, release, { stateDir })
  old.keepFor('#', { persist: true })
  t.like(await old.publish('camera', picture, { retain: true, until: 'all' }), { ok: true })
  await old.close()
  const node = await start(t, today, { stateDir })
  node.keepFor('#', { persist: true })
  t.true(picture.equals(await node.retained('camera')))
})

testWriters('lifetimes', 'stored keys keep their TTL, and expire', async (t, release) => {
  const options = newStore(t)
  const first = await start(t, release, options)
  const put = { short: 1, long: 2, permanent: 3, saved: 4 }
  await first.store.transaction({ put }, { ttl: { short: 1000, long: HOUR, saved: HOUR } })
  await first.store.put('saved', 5)
  await first.close()
  const { store } = await start(t, today, options)
  // On a slow machine, the key is overdue before the watch begins.
  for await (const { reset, changes } of store.watch('short', { signal: AbortSignal.timeout(HANGS_MS) }))
    if (reset ? changes.length === 0 : changes[0].expired) break
  t.deepEqual(await lifetimesIn(store), { long: 1, permanent: undefined, saved: undefined })
})

test('store.import() restores all values of an export in format 1', async (t) => {
  const { store } = await start(t, today, newStore(t))
  t.like(await store.import([readFixture('export.jsonl')]), { keys: Object.keys(VALUES).length })
  t.deepEqual(valuesIn(await store.list()), VALUES)
})

test('store.import() keeps the expiry times of the keys in an export', async (t) => {
  const { store } = await start(t, today, newStore(t))
  t.like(await store.import([readFixture('export-lifetimes.jsonl')]), { keys: 3 })
  const list = await store.list()
  t.deepEqual(valuesIn(list), { bytes: Buffer.from([0, 255]), permanent: 1, session: { user: 'ann' } })
  const [bytes, permanent, session] = list.entries
  t.is(permanent.expiresIn, undefined)
  // An import never gives a key more than its whole TTL, which matters on a clock that is behind.
  for (const [{ expiresIn }, at] of [
    [bytes, '2106-12-10T12:21:55Z'],
    [session, '2116-12-07T12:21:55Z'],
  ])
    t.true(Math.abs(expiresIn - (Date.parse(at) - Math.max(Date.now(), 1_798_546_915_534))) < HOUR)
})
