/** A step of the wall clock alone ends no lock, although it may have been a sleep (P5). */

import test from 'ava'
import { holder, scene } from './scene.ts'

const HOUR_MS = 3_600_000
const WORK_MS = 10
const CLEANUP_MS = 500

async function holding(t, options = {}) {
  const made = await scene(t)
  const store = made.storeOf('c')
  const held = holder(made.sim, store, 'x', options)
  await made.sim.run(500)
  return { ...made, store, held, lock: held.lock }
}

for (const ttl of [500, 10_000, HOUR_MS])
  test(`P5: after the wall clock jumps forward, writes under a lock wait for a renewal and succeed (ttl ${ttl})`, async (t) => {
    const { sim, store, held, lock } = await holding(t, { ttl })
    sim.skew('c', { wallAheadMs: HOUR_MS })
    t.false(lock.held)
    const writes = [store.put('k', 1, { lock }), store.update('n', () => 1, { lock })]
    const seen = await sim.settle(Promise.all(writes.map((write) => write.then(() => lock.held))), 200)
    t.deepEqual(seen, [true, true])
    await sim.run(12_000)
    sim.skew('c', { wallAheadMs: 2 * HOUR_MS })
    held.release('done')
    t.is(await sim.settle(held.done), 'done')
  })

test('P5: lock() succeeds if its callback sees lock.held false after a clock jump, but then completes a write', async (t) => {
  const { sim, store, held, lock } = await holding(t)
  sim.skew('c', { wallAheadMs: HOUR_MS })
  t.false(lock.held)
  await sim.settle(store.put('k', 1, { lock }))
  held.release('done')
  t.is(await sim.settle(held.done), 'done')
})

test('P5: a lock stays held if the wall clock jumps backward, or only slightly forward', async (t) => {
  const { sim, lock } = await holding(t)
  for (const wallAheadMs of [2000, -HOUR_MS]) {
    sim.skew('c', { wallAheadMs })
    t.true(lock.held)
    await sim.run(12_000)
  }
  t.true(lock.held)
})

test('P5: if a lock cannot be renewed promptly after a clock jump, writes are not sent and fail with LOCK_LOST', async (t) => {
  const { sim, store, lock, failure } = await holding(t, { ttl: 60_000 })
  sim.partition(['c'], ['a', 'b', 'd'])
  sim.skew('c', { wallAheadMs: HOUR_MS })
  const early = await failure(store.put('k', 1, { lock, deadline: 100 }))
  t.like(early, { code: 'STORE_UNAVAILABLE', outcome: 'not-sent' })
  const { code, message } = await failure(store.put('k', 1, { lock }), 2000)
  t.is(code, 'LOCK_LOST')
  t.regex(message, /wall clock/)
})

test('P5: after a system sleep, the old lock holder sees lock.held false and cannot write beside its successor', async (t) => {
  const { sim, storeOf, store, lock, failure } = await holding(t)
  sim.skew('c', { rate: 0.1 })
  const next = holder(sim, storeOf('d'), 'x')
  await sim.runUntil(() => next.lock !== undefined)
  sim.skew('c', { rate: 1, wallAheadMs: 0 })
  t.false(lock.held)
  t.is((await failure(store.put('k', 1, { lock }), 200)).code, 'LOCK_LOST')
  t.deepEqual([lock.held, lock.signal.aborted, next.lock.held], [false, true, true])
})

test('P5: lock() fails with LOCK_LOST if a clock jump makes its callback stop early', async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  const done = storeOf('c').lock('x', async (lock) => {
    while (lock.held) await sim.sleep(WORK_MS)
    await sim.sleep(CLEANUP_MS)
  })
  await sim.run(500)
  sim.skew('c', { wallAheadMs: HOUR_MS })
  t.is((await failure(done)).code, 'LOCK_LOST')
})

test('P5: after a clock jump, only the exclusive tasks that stopped on lock.held are restarted', async (t) => {
  const { sim } = await scene(t)
  const node = sim.node('c')
  const tasks = {
    blind() {},
    skips: (lock) => node.every(10, () => lock.held),
    async loops(lock) {
      while (lock.held) await sim.sleep(WORK_MS)
    },
    quits(lock) {
      const stop = node.every(10, () => lock.held || stop())
    },
  }
  const starts = { blind: 0, skips: 0, loops: 0, quits: 0 }
  for (const [name, task] of Object.entries(tasks)) {
    const run = (_signal, lock) => {
      starts[name] += 1
      return task(lock)
    }
    node.run(name, run, { exclusive: true })
  }
  await sim.run(2000)
  sim.skew('c', { wallAheadMs: HOUR_MS })
  await sim.run(12_000)
  t.deepEqual(starts, { blind: 1, skips: 1, loops: 2, quits: 2 })
})
