/** Priorities of jobs in the simulator (W25). */

import test from 'ava'
import { scene } from './scene.ts'

const idsOf = (starts) => starts.map(({ id }) => id)

test('W25: a higher-priority job overtakes a backlog, also when it is delayed, retried or scheduled', async (t) => {
  const { sim, jobs, starts, work, addMany } = await scene(t)
  await addMany(300, { ms: 100 })
  for (const [id, priority] of Object.entries({ low: 1, high: 10, equal: 10, none: 0 }))
    await jobs.add('v', { ms: 100 }, { id, priority })
  await jobs.add('v', { errors: 1 }, { id: 'retried', priority: 5, backoff: 1000 })
  await jobs.add('v', {}, { id: 'delayed', priority: 2, delay: 3000 })
  await jobs.add('v', {}, { id: 'cron', priority: 3, cron: '6 0 * * * *' })
  work('w', { concurrency: 1 })
  await sim.run(6000)
  t.deepEqual(idsOf(starts.slice(0, 4)), ['high', 'equal', 'retried', 'low'])
  t.deepEqual(
    idsOf(starts.slice(4)).filter((id) => /^(retried|delayed|cron|none)/.test(id)),
    ['retried', 'delayed', 'cron@2030-01-01T00:00:06.000Z'],
  )
})

test('W25: jobs of all priorities run once each and in priority order after a runner failover', async (t) => {
  const { sim, starts, work, runner, keys } = await scene(t)
  const add = (_, index) =>
    sim.node('x').jobs.add('v', { priority: index % 11 }, { priority: index % 11, keep: 0 })
  await sim.settle(Promise.all(Array.from({ length: 330 }, add)))
  await sim.stop(runner())
  work('w', { concurrency: 7 })
  await sim.run(5000)
  const priorities = starts.map(({ body }) => body.priority)
  t.deepEqual([new Set(idsOf(starts)).size, starts.length, priorities[0]], [330, 330, 10])
  t.true(priorities.every((priority, index) => priority <= (priorities[index - 7] ?? 10)))
  t.deepEqual(
    (await keys()).filter((key) => !key.startsWith('bell/')),
    [],
  )
})

test('W25: cancel, replace and promote update the priority index, and stale entries block no job', async (t) => {
  const { sim, jobs, starts, work, keys } = await scene(t)
  const { store } = sim.node('x')
  for (const id of ['cancelled', 'replaced', 'promoted'])
    await jobs.add('v', 'old', { id, priority: 4, delay: 60_000 })
  await jobs.cancel('v', 'cancelled')
  await jobs.add('v', 'new', { id: 'replaced', priority: 9, replace: true })
  await jobs.promote('v', 'promoted')
  const inIndex = async () => (await keys()).filter((key) => /^p\d/.test(key)).map((key) => key.split('/')[0])
  t.deepEqual(await inIndex(), ['p4', 'p9'])
  const stale = { format: 1, key: 'zmqnet/jobs/now/v/000000000000001/gone/' }
  await sim.settle(store.put('zmqnet/jobs/p9/v/000000000000001/gone/', stale))
  await sim.settle(store.put('zmqnet/jobs/p9/v/000000000000002/bad/', 'text'))
  work('w', { concurrency: 1 })
  await sim.run(1000)
  t.deepEqual([idsOf(starts).sort(), await inIndex()], [['promoted', 'replaced'], []])
})
