/**
 * The one order in which a node closes.
 */

import test from 'ava'
import { farm } from '../support/farm.ts'

test('E1, E2, E3: during close(), running handlers can still call and publish, and new calls go elsewhere', async (t) => {
  const { sim, web, call } = await farm(t, ['a', 'b'], async (ms, { name, node, context, work }) => {
    await work(ms)
    if (ms > 0) await node.publish('done', [await context.call('save'), await context.call('own')])
    return name
  })
  const got = []
  web.handle('save', () => 'saved')
  sim.node('a').handle('own', () => 'own')
  await sim.settle(web.subscribe('done', (value) => got.push(value)))
  const long = call(15_000, { to: 'a', deadline: 60_000 })
  await sim.run(100)
  const closed = sim.node('a').close({ drain: 20_000 })
  await sim.run(100)
  t.like(web.peers()[0], { state: 'alive', handles: [] })
  t.is(await sim.settle(call(0)), 'b')
  t.like(await sim.settle(call(0, { to: 'a' })), { outcome: 'rejected', safeToRetry: true })
  t.like(await sim.settle(web.broadcast('job', 0)), { ok: true, expected: 1 })
  await sim.settle(closed, 15_500)
  t.deepEqual([await long, got], ['a', [['saved', 'own']]])
})

test("E1: close() waits for the node's aborted tasks to finish, and for its outgoing calls", async (t) => {
  const { sim, web, calls } = await farm(t, ['a'], (_, { work }) => work(3000), { concurrency: 1 })
  let isSaved = false
  web.run('report', async (signal) => {
    await new Promise((resolve) => signal.addEventListener('abort', resolve))
    await web.call('job', 1, { deadline: 20_000 })
    isSaved = true
  })
  await sim.run(4000)
  const own = calls(2)
  await sim.stop('web', { drain: 20_000 })
  t.deepEqual([isSaved, await own], [true, [undefined, undefined]])
})

test('E4: when the drain expires, an idempotent call reruns elsewhere, messages become a gap, and both are logged', async (t) => {
  const { sim, web, call, runs } = await farm(t, ['a', 'b'], (_, { context }) =>
    runs.length > 1 ? 'done' : new Promise((_, reject) => context.signal.addEventListener('abort', reject)),
  )
  const job = call(1, { idempotent: true })
  await sim.run(100)
  const [{ name }] = runs
  const writeMs = 450
  const gaps = []
  await sim.settle(
    sim.node(name).subscribe('x', () => sim.sleep(writeMs, name), { onGap: (gap) => gaps.push(gap) }),
  )
  for (let value = 0; value < 5; value += 1) await sim.settle(web.publish('x', value, { until: 'all' }))
  await sim.stop(name, { drain: 1000 })
  t.is(await sim.settle(job), 'done')
  t.like(gaps, [{ first: 4, last: 5, reason: 'closed' }])
  t.regex(sim.trace.join(), /Messages on topics.*cut off: 2.*Handlers.*cut off: 1/)
})
