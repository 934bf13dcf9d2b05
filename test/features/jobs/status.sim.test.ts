/** `jobs.status()`: its figures, and how much it reads for them. */

import test from 'ava'
import { limitKey, prefixOf, ROOT, timedKey } from '../../../src/features/jobs/records.ts'
import { simulate } from '../../../src/sim/index.ts'

/** `read` counts what the engine gives for lists of jobs. */
async function scene(t, options = {}) {
  const read = { pages: 0, bytes: 0 }
  const wrapStore = (source) => ({
    ...source,
    connect(network) {
      const engine = source.connect(network)
      const plain = engine.read.bind(engine)
      engine.read = async (range, ms) => {
        const page = await plain(range, ms)
        if (!range.prefix?.includes(ROOT)) return page
        read.pages += 1
        for (const { value } of page.entries) read.bytes += value.length
        return page
      }
      return engine
    },
  })
  const sim = await simulate({ seed: 1, nodes: ['hub', 'web'], store: ['hub'], wrapStore, ...options })
  t.teardown(() => sim.close())
  await sim.run(3000)
  const { jobs, store } = sim.node('web')
  const addMany = (count, add) => sim.settle(Promise.all(Array.from({ length: count }, add)), 120_000)
  const status = () => {
    Object.assign(read, { pages: 0, bytes: 0 })
    return sim.settle(jobs.status())
  }
  return { sim, jobs, store, read, addMany, status }
}

test('jobs.status() is empty without a store, and costs one read on a store without jobs', async (t) => {
  for (const store of [false, ['hub']]) {
    const { status, read } = await scene(t, { store })
    t.deepEqual(await status(), { runner: undefined, candidates: [], verbs: [], more: false })
    t.is(read.pages, store ? 1 : 0)
  }
})

test('jobs.status() counts due immediate and delayed jobs without a runner, also on a client', async (t) => {
  const { sim, jobs, status } = await scene(t)
  sim.node('web').handle('a/b', () => {})
  for (const options of [{}, { delay: 1000 }, { delay: 3_600_000 }, { id: 'night', cron: '0 0 29 2 *' }])
    await sim.settle(jobs.add('a/b', 'secret', options))
  await sim.settle(jobs.limit('a', { concurrency: 0 }))
  await sim.run(5000)
  const client = await sim.client({ seeds: ['hub'] })
  for (const { verbs } of [await status(), await sim.settle(client.jobs.status())]) {
    t.like(verbs, [
      { verb: 'a', due: 0, oldestDueMs: 0, workers: 0, limits: { concurrency: 0 } },
      { verb: 'a/b', due: 2, isDueCapped: false, workers: 1, schedules: [{ id: 'night', timezone: 'UTC' }] },
    ])
    t.true(verbs[1].oldestDueMs >= 5000)
    t.regex(verbs[1].schedules[0].next.toJSON(), /-02-29T00:00/)
    t.notRegex(JSON.stringify(verbs), /secret/)
  }
})

test('jobs.status() caps the due count of a long backlog or large bodies, and still lists the next verb', async (t) => {
  const { sim, jobs, addMany, status, read } = await scene(t)
  await addMany(1300, () => jobs.add('many', 1))
  await addMany(40, () => jobs.add('large', new Uint8Array(200_000)))
  await sim.settle(jobs.add('many2'))
  const { verbs } = await status()
  t.like(verbs, [
    { verb: 'large', due: 6, isDueCapped: true },
    { verb: 'many', due: 1000, isDueCapped: true },
    { verb: 'many2', due: 1, isDueCapped: false },
  ])
  t.true(read.bytes < 2 ** 21 && read.pages < 25, JSON.stringify(read))
})

test('jobs.status() returns the first 100 verbs, without a store read for each', async (t) => {
  const { jobs, addMany, status, read } = await scene(t)
  await addMany(130, (_, index) => jobs.add(`v${100 + index}`))
  const { verbs, more } = await status()
  t.deepEqual([verbs.length, verbs.at(-1).verb, more], [100, 'v199', true])
  t.true(verbs.every(({ due }) => due === 1))
  t.true(read.pages < 20, `${read.pages}`)
})

test("jobs.status() returns a verb's limits even while many cron job changes are pending", async (t) => {
  const { sim, jobs, addMany, status } = await scene(t)
  for (const cron of ['0 1 * * *', '0 2 * * *'])
    await addMany(6, (_, id) => jobs.add('v', 1, { id: `${id}`, cron }))
  await sim.settle(jobs.limit('v', { perSecond: 2 }))
  t.deepEqual((await status()).verbs[0].limits, { perSecond: 2 })
})

test('jobs.status() skips malformed records, and reports STORE_UNAVAILABLE for an unreachable store', async (t) => {
  const { sim, jobs, store, status } = await scene(t)
  await sim.settle(jobs.add('mail'))
  const keys = [
    ...['now', 'later', 'failed'].map((kind) => timedKey(kind, 'mail', 1, 'x')),
    ...['now', 'running', 'cron', 'count'].map((kind) => prefixOf(kind, 'mail')),
    ...[limitKey('mail'), `${ROOT}now/`, `${ROOT}now/junk`],
  ]
  for (const value of [null, 'text', { format: 2 }]) {
    await sim.settle(store.transaction({ put: Object.fromEntries(keys.map((key) => [key, value])) }))
    const [own, ...others] = (await status()).verbs.filter(({ due }) => due > 0)
    t.like(own, { verb: 'mail', due: 1, running: 0, failed: 0 })
    t.deepEqual([own.schedules, own.newestFailed, own.limits, others], [[], [], {}, []])
  }
  sim.cutStore('hub')
  t.is((await status()).problem?.code, 'STORE_UNAVAILABLE')
})
