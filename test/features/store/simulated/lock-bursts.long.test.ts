/** Bursts of locks, on an engine that commits one transaction after the other (P8). */

import test from 'ava'
import { changed } from '../../../soak/store/plants.ts'
import { holder, scene, times } from './scene.ts'

const WORK_MS = 4000

async function slowScene(t, clients, costOf) {
  const seen = { isSlow: false, commits: 0, freeAt: 0 }
  const change = (engine) => ({
    async commit(transaction, ms) {
      if (seen.isSlow) {
        if (transaction.writes[0]?.key !== 'r/leader') seen.commits += 1
        seen.freeAt = Math.max(seen.freeAt, sim.now) + costOf(transaction)
        await sim.sleep(Math.ceil(seen.freeAt - sim.now))
      }
      return await engine.commit(transaction, ms)
    },
  })
  const { sim, storeOf } = await scene(t, { wrapStore: (source) => changed(source, change, async () => {}) })
  const stores = []
  while (stores.length < clients) stores.push((await sim.client('c')).store)
  seen.isSlow = true
  return { sim, storeOf, stores, seen }
}

for (const [clients, each, commitMs, ttl] of [
  [4, 60, 20, 2000],
  [24, 20, 20, 2000],
  [4, 30, 100, 10_000],
  [100, 1, 30, 3000],
])
  test(`P8: a lock burst of ${clients} clients costs two ${commitMs} ms commits per lock, and a held lock is kept`, async (t) => {
    const { sim, storeOf, stores, seen } = await slowScene(t, clients, () => commitMs)
    const leader = holder(sim, storeOf('d'), 'leader', { ttl })
    await sim.run(500)
    const jobs = stores.flatMap((store, at) => times(each, (index) => store.lock(`${at}/${index}`, () => {})))
    await sim.settle(Promise.all(jobs), 120_000)
    t.true(seen.commits <= 2.2 * jobs.length, `${seen.commits} commits for ${jobs.length} locks`)
    t.true(leader.lock.held)
  })

for (const clients of [1, 6, 60])
  test(`P8: new locks of ${clients} clients wait while renewals are late, so that no held lock is lost`, async (t) => {
    const { sim, stores } = await slowScene(t, clients, ({ writes }) => writes.length / 2)
    const jobs = times(2000, (index) =>
      stores[index % clients].lock(`x${index}`, () => sim.sleep(WORK_MS), { ttl: 1000 }),
    )
    const ends = await sim.settle(Promise.allSettled(jobs), 120_000)
    const failed = ends.filter(({ reason }) => reason !== undefined)
    t.is(failed.length, 0, failed[0]?.reason.message)
  })

test('P8: a burst of 1,000 locks completes although the engine becomes slow midway', async (t) => {
  let commits = 0
  const change = (engine) => ({
    async commit(transaction, ms) {
      if (commits > 0) await sim.sleep(++commits > 100 ? 200 : 2)
      return await engine.commit(transaction, ms)
    },
  })
  const { sim, storeOf } = await scene(t, { wrapStore: (source) => changed(source, change, async () => {}) })
  commits = 1
  const jobs = times(1000, (index) => storeOf('c').lock(`invoice/${index}`, () => index, { wait: 0 }))
  t.is((await sim.settle(Promise.all(jobs), 120_000)).length, 1000)
})

test('P8: get() does not wait behind puts that hang in the engine', async (t) => {
  const { sim, stores } = await slowScene(t, 1, () => 60_000)
  void Promise.allSettled(times(20, (index) => stores[0].put(`k${index}`, index)))
  t.is(await sim.settle(stores[0].get('k0'), 500), undefined)
})
