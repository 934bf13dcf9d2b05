/** Keys with a `ttl` in the stores, the exports and the requests of release 0.5 and of today. */

import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { all, bothWays, mixedMesh } from '../shared/mesh.ts'
import { RELEASE, recorded, withRelease } from './release.ts'

const HOUR = 3_600_000
const YEAR = 365 * 24 * HOUR

const both = bothWays(RELEASE)
const newStore = (t) => ({ store: { dir: temporaryFolder(t) } })

/** The lifetime of each key, in whole hours. */
async function lifetimesIn(store, prefix = '') {
  const { entries } = await store.list(prefix)
  return Object.fromEntries(
    entries.map(({ key, expiresIn }) => [key, expiresIn && Math.round(expiresIn / HOUR)]),
  )
}

both('keys keep their TTL and expire when the other version opens the store', async (t, { versions }) => {
  const options = newStore(t)
  const first = await start(t, versions[0], options)
  const put = { short: 1, long: 2, permanent: 3, saved: 4 }
  await first.store.transaction({ put }, { ttl: { short: 1000, long: HOUR, saved: HOUR } })
  await first.store.put('saved', 5)
  await first.close()
  const { store } = await start(t, versions[1], options)
  // On a slow machine, the key is overdue before the watch begins.
  for await (const { reset, changes } of store.watch('short', { signal: AbortSignal.timeout(HANGS_MS) }))
    if (reset ? changes.length === 0 : changes[0].expired) break
  t.deepEqual(await lifetimesIn(store), { long: 1, permanent: undefined, saved: undefined })
})

test.serial(
  'store.import() of a 0.5 export keeps the expiry times of its keys',
  withRelease,
  async (t, release) => {
    const text = await recorded('export-lifetimes.jsonl', async () => {
      const { store } = await start(t, release, newStore(t))
      const put = { bytes: Buffer.from([0, 255]), permanent: 1, session: { user: 'ann' } }
      await store.transaction({ put }, { ttl: { bytes: 80 * YEAR, session: 90 * YEAR } })
      return (await all(store.export())).join('')
    })
    const imported = async (version) => {
      const { store } = await start(t, version, newStore(t))
      t.like(await store.import([text]), { keys: 3 })
      return (await store.list()).entries
    }
    const [before, now] = [await imported(release), await imported(today)]
    t.like(now, [
      { value: Buffer.from([0, 255]) },
      { value: 1, expiresIn: undefined },
      { value: { user: 'ann' } },
    ])
    for (const index of [0, 2]) t.true(Math.abs(now[index].expiresIn - before[index].expiresIn) < HOUR)
  },
)

both(
  'a member and a client set, keep and read TTLs in a store served by the other version',
  async (t, pair) => {
    const { here, there, client } = await mixedMesh(t, pair, newStore(t))
    for (const [name, { store }] of Object.entries({ member: here, client })) {
      const [put, updated, listed, plain] = ['put', 'updated', 'listed', 'plain'].map(
        (key) => `${name}/${key}`,
      )
      await store.put(put, 1, { ttl: HOUR })
      await store.put(put, 2, { ttl: 'keep' })
      await store.update(updated, () => 1, { ttl: 2 * HOUR })
      await store.transaction({ put: { [listed]: 1, [plain]: 1 } }, { ttl: { [listed]: 3 * HOUR } })
      const lifetimes = { [put]: 1, [updated]: 2, [listed]: 3, [plain]: undefined }
      for (const reader of [store, there.store]) t.deepEqual(await lifetimesIn(reader, `${name}/`), lifetimes)
      t.is(Math.round((await store.get(put)).expiresIn / HOUR), 1)
      const watch = store.watch('short', { signal: AbortSignal.timeout(HANGS_MS) })
      await watch.next()
      await store.put('short', 1, { ttl: 100 })
      let deletions = []
      for await (const { changes } of watch)
        if (changes[0].deleted) {
          deletions = changes
          break
        }
      t.like(deletions, [{ key: 'short', expired: true }])
    }
    // Each version imports the export of the other.
    const copy = await start(t, pair.versions[0], newStore(t))
    await copy.store.import(there.store.export())
    t.deepEqual(await lifetimesIn(copy.store), await lifetimesIn(there.store))
  },
)
