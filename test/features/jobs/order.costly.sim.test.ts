/** One producer's jobs with the same due time start in the order of their adds. */

import test from 'ava'
import { scene } from './runner/scene.ts'

const ids = Array.from({ length: 120 }, (_, index) => `page-${120 - index}`)

for (const [how, options] of Object.entries({
  'without a due time': () => ({}),
  'with a priority': () => ({ priority: 3 }),
  'with one `at`': (at) => ({ at }),
  'of which some have `with` or `keepFailed`': (at, index) =>
    [{ at }, { at, with: { put: { key: index } } }, { at }, { at, keepFailed: 1000 }][index % 4],
}))
  for (const isAwaited of [false, true])
    test(`jobs ${how} start in the order of their ${isAwaited ? 'awaited' : 'concurrent'} jobs.add() calls`, async (t) => {
      const { sim, jobs } = await scene(t, { nodes: ['store', 'a', 'w'], jobs: ['a'] })
      await jobs.add('clock', 0, { id: 'c', delay: 60_000 })
      const { at } = await jobs.get('clock', 'c')
      const producer = isAwaited ? sim.node('store') : await sim.client('w')
      const add = (id) => producer.jobs.add('v', 0, { id, ...options(at, ids.indexOf(id)) })
      if (isAwaited) for (const id of ids) await sim.settle(add(id))
      else await sim.settle(Promise.all(ids.map(add)))
      const started = []
      sim.node('w').handle('v', (_body, { id }) => void started.push(id), { concurrency: 1 })
      await sim.runUntil(() => started.length === ids.length, 120_000)
      t.deepEqual(started, ids)
    })

test('jobs.list() returns jobs with custom and generated ids in the order in which they were added', async (t) => {
  const { sim } = await scene(t, { nodes: ['store', 'w'], jobs: ['store'] })
  const { jobs } = sim.node('w')
  const added = await sim.settle(
    Promise.all(ids.map((id, index) => jobs.add('v', 0, index % 2 ? { id } : {}))),
  )
  const listed = await sim.settle(jobs.list('v', 'waiting', { limit: 1000 }))
  t.deepEqual(
    listed.jobs.map(({ id }) => id),
    added.map(({ id }) => id),
  )
})

test('concurrent jobs.add() calls with alternating options are batched into few transactions', async (t) => {
  const { sim } = await scene(t, { nodes: ['store', 'w'], jobs: ['store'] })
  const add = (id, index) => sim.node('w').jobs.add('v', 0, { id, ...(index % 2 && { keepFailed: 1000 }) })
  await sim.settle(Promise.all(ids.map(add)))
  const { entries } = await sim.settle(sim.node('w').store.list('zmqnet/jobs/id/v/'))
  t.true(new Set(entries.map(({ revision }) => revision)).size <= 5)
})
