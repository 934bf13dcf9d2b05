/** `replace: true` in the simulator (W26). */

import test from 'ava'
import { HOUR, scene } from './scene.ts'

const REPLACE = { id: 'j', replace: true }
const repliesOf = (starts) => starts.map(({ body }) => body.reply)

test('W26: replace: true replaces a waiting, done or failed job, and resets its attempts', async (t) => {
  const { sim, jobs, starts, work, keys } = await scene(t)
  work('w')
  t.deepEqual(await jobs.add('v', { reply: 1 }, { ...REPLACE, delay: HOUR }), { id: 'j', added: true })
  t.deepEqual(await jobs.add('v', { reply: 2 }, { ...REPLACE, keep: 2000 }), { id: 'j', added: true })
  t.is(await jobs.result('v', 'j'), 2)
  await jobs.add('v', { reply: 3, errors: 1 }, { ...REPLACE, attempts: 1, keepFailed: 1000 })
  await t.throwsAsync(jobs.result('v', 'j'), { code: 'HANDLER_FAILED' })
  await jobs.add('v', { reply: 4 }, { ...REPLACE, delay: 5000, keep: 0 })
  await sim.run(4000)
  t.like(await jobs.get('v', 'j'), { state: 'waiting', attempt: 0 })
  t.is(await jobs.result('v', 'j'), 4)
  await sim.run(500)
  t.deepEqual([repliesOf(starts), await keys()], [[2, 3, 4], []])
  t.like((await jobs.status()).verbs, [{ failed: 0 }])
})

for (const fault of ['none', 'stop', 'crash'])
  test(`W26: replacing a running job twice adds one more run, which does not overlap (runner fault: ${fault})`, async (t) => {
    const { sim, jobs, starts, work, runner, keys } = await scene(t)
    work('w')
    await jobs.add('v', { ms: 14_000, reply: 1 }, REPLACE)
    await sim.runUntil(() => starts.length === 1)
    for (const reply of [2, 3]) await jobs.add('v', { reply }, { ...REPLACE, priority: reply, keep: 5000 })
    t.like((await jobs.status()).verbs, [{ running: 1 }])
    if (fault !== 'none') await sim[fault](runner())
    t.is(await jobs.result('v', 'j'), 3)
    t.deepEqual(repliesOf(starts), [1, 3])
    t.true(starts[1].at >= starts[0].at + 14_000)
    t.false((await keys()).some((key) => key.startsWith('former/')))
  })

test('W26: jobs.cancel() removes a replacement and aborts the running job; replace leaves a cron job alone', async (t) => {
  const { sim, jobs, starts, work, keys } = await scene(t)
  work('w')
  await jobs.add('v', { ms: 5000 }, REPLACE)
  await sim.runUntil(() => starts.length === 1)
  await jobs.add('v', {}, REPLACE)
  t.true(await jobs.cancel('v', 'j'))
  await sim.run(500)
  t.deepEqual([starts[0].signal.aborted, await keys()], [true, []])
  await jobs.add('v', {}, { id: 'j', cron: '0 0 1 1 *' })
  t.deepEqual(await jobs.add('v', {}, REPLACE), { id: 'j', added: false, reason: 'exists' })
})

test("W26: the last of many replacements wins, and inherits neither the old job's client nor its headers", async (t) => {
  const { sim, jobs } = await scene(t)
  const client = await sim.client('x')
  sim.node('w').handle('v', (body, { client, headers }) => [body, client ?? null, headers.tenant ?? null])
  const burst = async (party, count, options) => {
    const adds = []
    for (let body = 0; body < count; body++) {
      adds.push(party.jobs.add('v', body, { ...REPLACE, delay: 1000, ...options }))
      await sim.run(3)
    }
    t.true((await sim.settle(Promise.all(adds))).every(({ added }) => added))
  }
  await burst(client, 20, { headers: { tenant: 'a' } })
  t.deepEqual(await jobs.result('v', 'j'), [19, client.name, 'a'])
  await burst(client, 1, { headers: { tenant: 'a' } })
  await burst(sim.node('x'), 5)
  t.deepEqual(await jobs.result('v', 'j'), [4, null, null])
})

test('W26: close() waits for a pending jobs.add() with replace: true', async (t) => {
  const { sim, jobs } = await scene(t)
  const node = sim.node('x')
  await jobs.add('v', 1, { id: 'j' })
  const added = node.jobs.add('v', 2, REPLACE)
  await sim.settle(node.close())
  t.true((await added).added)
  t.like(await jobs.get('v', 'j'), { body: 2 })
})

test('W26: jobs.cancel(), jobs.promote() and replacements of one job apply in call order', async (t) => {
  const { sim, jobs, starts, work } = await scene(t)
  const own = sim.node('x').jobs
  const replace = (reply) => own.add('v', { reply }, { ...REPLACE, delay: HOUR })
  work('w')
  await sim.settle(replace(0))
  await sim.settle(Promise.all([replace(1), own.cancel('v', 'j')]))
  t.is(await jobs.get('v', 'j'), undefined)
  await sim.settle(
    Promise.all([replace(2), own.cancel('v', 'j'), replace(3), replace(4), own.promote('v', 'j')]),
  )
  await sim.run(500)
  t.deepEqual(repliesOf(starts), [4])
})
