/** Increments and touches beside nodes of release 0.5, which refuse their requests (P15). */

import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { withRelease } from './release.ts'

const HOUR = 3_600_000

async function clientAt(t, { name, address }) {
  const client = await today.library.connect(name, { seeds: [address], timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

for (const serving of ['0.5', 'today'])
  test.serial(
    `store.increment() and touch() work in a mesh with 0.5 nodes (store server: ${serving})`,
    withRelease,
    async (t, release) => {
      const storeOf = (name) => name === serving && { dir: temporaryFolder(t) }
      const old = await start(t, release, { name: 'old', store: storeOf('0.5') })
      const node = await start(t, today, { name: 'new', seeds: [old.address], store: storeOf('today') })
      await Promise.all([old, node].map(({ store }) => store.get('opened', { deadline: HANGS_MS })))
      const stores = [node, await clientAt(t, node), await clientAt(t, old)].map(({ store }) => store)
      const hoursOf = async (key) => Math.round((await old.store.get(key)).expiresIn / HOUR)
      for (const [index, store] of stores.entries()) {
        const key = `window/${index}`
        t.false(await store.touch(key, { ttl: HOUR }))
        await store.put(key, 7, { ttl: 1 })
        for (let isThere = true; isThere; ) isThere = (await store.get(key)) !== undefined
        t.deepEqual(await store.increment(key, 2, { ttl: HOUR }), { value: 2 })
        t.deepEqual(await store.increment(key, -5, { ttl: 5 * HOUR }), { value: -3 })
        t.deepEqual(await store.lock(key, (lock) => store.increment(key, 1, { lock })), { value: -2 })
        t.is(await hoursOf(key), 1)
        await store.put(key, null)
        await t.throwsAsync(store.increment(key), { code: 'INVALID_ARGUMENT', message: /not a safe integer/ })
        t.true(await store.touch(key, { ttl: 2 * HOUR }))
        t.deepEqual([(await store.get(key)).value, await hoursOf(key)], [null, 2])
      }
      // Some of these keys expire between the read and the commit.
      for (let round = 0; round < 20; round++) {
        await node.store.increment('short', 1, { ttl: 1 + (round % 5) })
        const found = await old.store.get('short')
        t.true(found === undefined || found.expiresIn !== undefined)
      }
      const counted = await Promise.all(
        [0, 1, 2].flatMap(() => [
          ...stores.map((store) => store.increment('n')),
          old.store.update('n', (count = 0) => count + 1),
        ]),
      )
      t.is(new Set(counted.map(({ value }) => value)).size, 12)
      t.like(await old.store.get('n'), { value: 12, expiresIn: undefined })
    },
  )
