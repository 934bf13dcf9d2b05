/** G22: a group's message whose handler throws runs again, and at last becomes the gap `failed`. */

import test from 'ava'
import { simulate } from '../../../../src/sim/index.ts'

async function scene(t, nodes = ['shop', 'a', 'b']) {
  const sim = await simulate({ seed: 1, nodes })
  t.teardown(() => sim.close())
  await sim.run(1500)
  const [runs, gaps] = [[], []]
  const join = async (party, handle, options = {}) => {
    const record = (value, about) => {
      runs.push({ by: party.name, value, attempt: about.attempt, repeated: about.repeated, at: sim.now })
      return handle(value, about)
    }
    const onGap = (gap) => void gaps.push(gap)
    const subscription = await sim.settle(
      party.subscribe('orders', record, { group: 'g', onGap, ...options }),
    )
    await sim.run(600)
    return subscription
  }
  const publish = (value, options?) => sim.settle(sim.node('shop').publish('orders', value, options))
  return { sim, a: sim.node('a'), runs, gaps, join, publish }
}

const DOWN = new Error('the database is down')
const fails = () => Promise.reject(DOWN)

test('G22: a message that always fails runs six times, with pauses of 1 to 16 s, and is then a gap', async (t) => {
  const { sim, a, runs, gaps, join, publish } = await scene(t)
  await join(a, fails)
  await publish(7)
  await sim.run(30_000)
  t.deepEqual(gaps, [])
  await sim.run(60_000)
  const pauses = runs.slice(1).map(({ at }, index) => Math.round((at - runs[index].at) / 1000))
  t.deepEqual(pauses, [1, 2, 4, 8, 16])
  t.like(runs, [
    { attempt: 1, repeated: false },
    ...[2, 3, 4, 5, 6].map((attempt) => ({ attempt, repeated: true })),
  ])
  t.deepEqual(
    gaps.map(({ reason, value, error }) => [reason, value, error]),
    [['failed', 7, DOWN]],
  )
})

test('G22: a retry goes to another worker', async (t) => {
  const { sim, a, runs, gaps, join, publish } = await scene(t)
  await join(a, fails)
  await join(sim.node('b'), () => {})
  for (let value = 1; value <= 20; value += 1) await publish(value)
  await sim.run(3000)
  t.is(runs.filter(({ by }) => by === 'b').length, 20)
  t.deepEqual([gaps, runs.filter(({ by, attempt }) => by === 'a' && attempt > 1)], [[], []])
})

test('G22: a message that waits for its retry keeps its key, but no slot', async (t) => {
  const { sim, a, runs, join, publish } = await scene(t)
  const handle = (value, { attempt }) => (value === 'x1' && attempt === 1 ? fails() : undefined)
  await join(a, handle, { orderBy: { header: 'key' } })
  for (const value of ['x1', 'x2', 'y1']) await publish(value, { headers: { key: value[0] } })
  await sim.run(2000)
  t.deepEqual(
    runs.map(({ value }) => value),
    ['x1', 'y1', 'x1', 'x2'],
  )
})

const FINAL = Object.assign(new Error('no such order'), { data: { retry: false } })
for (const [why, { handle = fails, options, value = 7, expiry, count }] of Object.entries({
  'with attempts: 2': { options: { attempts: 2 }, count: 2 },
  'for an error with retry: false': { handle: () => Promise.reject(FINAL), count: 1 },
  'if it cannot be decoded': { options: { as: 'json' }, value: Buffer.from('{'), count: 0 },
  'if it would expire before its next attempt': { expiry: 2500, count: 2 },
}))
  test(`G22: a message fails for good after ${count} runs ${why}`, async (t) => {
    const { sim, a, runs, gaps, join, publish } = await scene(t)
    await join(a, handle, options)
    await publish(value, { expiry })
    await sim.run(1500)
    t.like(gaps, [{ reason: 'failed', value }])
    await sim.run(40_000)
    t.deepEqual([runs.length, gaps.length], [count, 1])
  })

test('G22: a failed message that expires while it waits for a slot is the gap "failed"', async (t) => {
  const { sim, a, gaps, join, publish } = await scene(t)
  await join(a, (value) => (value === 7 ? fails() : sim.sleep(5000)))
  await publish(7, { expiry: 3000 })
  await publish(8)
  await sim.run(6000)
  t.like(gaps, [{ reason: 'failed', value: 7, error: { message: DOWN.message } }])
})

for (const [how, end] of Object.entries({
  'its node closes': ({ party }) => party.close(),
  'its node closes without a drain': ({ party }) => party.close({ drain: 0 }),
  'its subscription closes': ({ subscription }) => subscription.close(),
  'its client closes': ({ party }) => party.close(),
}))
  test(`G22: the last worker reports its failed messages at once when ${how}`, async (t) => {
    const { sim, a, runs, gaps, join, publish } = await scene(t)
    const party = how.includes('client') ? await sim.client('a') : a
    const subscription = await join(party, fails)
    for (const value of [7, 8]) await publish(value)
    await sim.runUntil(() => runs.length === 8)
    await sim.run(100)
    await sim.settle(Promise.resolve(end({ party, subscription })), 1000)
    await sim.run(500)
    const failed = [7, 8].map((value) => ['failed', value, DOWN.message])
    t.deepEqual(
      gaps.map(({ reason, value, error }) => [reason, value, error.message]),
      failed,
    )
  })

test('G22: a keeper holds a failed message when the last worker closes, with its count of attempts', async (t) => {
  const { sim, a, runs, gaps, join, publish } = await scene(t)
  await join(a, fails)
  sim.node('shop').keepFor('orders', { group: 'g' })
  await publish(7)
  await sim.runUntil(() => runs.length === 3)
  await sim.settle(a.close(), 1500)
  await join(sim.node('b'), () => {})
  await sim.run(6000)
  t.like(runs.slice(3), [{ by: 'b', attempt: 4 }])
  t.deepEqual(gaps, [])
})

test('G22: a failed message and its count of attempts survive a crash of the leader', async (t) => {
  const { sim, a, runs, gaps, join, publish } = await scene(t)
  await join(a, fails)
  await join(sim.node('b'), fails)
  await publish(7)
  await sim.runUntil(() => runs.length === 3)
  await sim.run(500)
  sim.crash('a')
  await sim.run(60_000)
  t.deepEqual(
    runs.map(({ attempt }) => attempt),
    [1, 2, 3, 4, 5, 6],
  )
  t.like(gaps, [{ reason: 'failed', value: 7 }])
})

test('G22: an invalid number of attempts is refused', async (t) => {
  const { a } = await scene(t)
  for (const attempts of [0, 1.5, '3', 1001])
    await t.throwsAsync(a.subscribe('orders', fails, { group: 'g', attempts }), { code: 'INVALID_ARGUMENT' })
})
