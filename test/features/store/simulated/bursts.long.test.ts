/**
 * Bursts, fairness and locks in operation, in the simulator.
 */

import test from 'ava'
import { holder, scene, times } from './scene.ts'

const WORK_MS = 200

test('P8: lock() with a short "wait" still succeeds across a restart of the store', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  await sim.stop('a')
  const taken = Promise.all([0, 200].map((wait) => storeOf('c').lock(`x${wait}`, () => wait, { wait })))
  await sim.run(3000)
  await sim.restart('a')
  t.deepEqual(await sim.settle(taken), [0, 200])
})

test('P8: LOCK_BUSY names the lock holder, even if the wait queue is full', async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  holder(sim, storeOf('d'), 'x')
  await sim.run(100)
  times(70, () => holder(sim, storeOf('c'), 'x'))
  const { code, message } = await failure(storeOf('c').lock('x', () => {}, { wait: 0 }))
  t.deepEqual([code, message], ['LOCK_BUSY', 'Cannot lock "x": "d" holds it'])
})

test('a nested lock() of the same name fails, and explains that locks are not reentrant', async (t) => {
  const { storeOf, failure } = await scene(t)
  const store = storeOf('c')
  const { message } = await failure(store.lock('x', () => store.lock('x', () => {}, { wait: 100 })))
  t.regex(message, /this node holds it itself, and a lock is not reentrant/)
})

test("unlock() requires the holder's fencing token, and passes the lock to the next waiter", async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  const first = holder(sim, storeOf('c'), 'x')
  await sim.run(100)
  const second = holder(sim, storeOf('d'), 'x')
  const client = await sim.client('a')
  const { token } = first.lock
  const { code, message } = await failure(client.store.unlock('x', token + 1))
  t.deepEqual([code, message], ['LOCK_BUSY', `Cannot unlock "x": "c" holds it with the token ${token}`])
  t.true(await sim.settle(client.store.unlock('x', token)))
  await sim.run(100)
  t.true(second.lock.token > token)
  await sim.run(4000)
  t.is(first.error.code, 'LOCK_LOST')
  t.false(await sim.settle(client.store.unlock('free', 1)))
})

for (const store of [['a'], ['a', 'b']])
  test(`P9: concurrent update() calls on one key are shared fairly among processes (store on ${store})`, async (t) => {
    const { sim, storeOf } = await scene(t, { store })
    const stores = [...['a', 'b', 'c'].map(storeOf), (await sim.client('d')).store]
    const counts = stores.map(() => 0)
    const total = () => counts.reduce((sum, count) => sum + count)
    const count = async (each, index) => {
      for (; total() < 400; counts[index] += 1) await each.update('n', (value = 0) => value + 1)
    }
    await sim.settle(Promise.all(stores.map(count)))
    t.is((await sim.settle(storeOf('a').get('n'))).value, total())
    t.true(Math.min(...counts) >= 50, `${counts}`)
  })

test('P9: an update() with a slow function is not starved by fast updates of the same key', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  let isDone = false
  const quick = async () => {
    while (!isDone)
      await storeOf('a').update('n', (value = 0) => sim.sleep(WORK_MS / 10).then(() => value + 1))
  }
  const running = quick()
  await sim.settle(storeOf('c').update('n', (value = 0) => sim.sleep(WORK_MS * 5).then(() => value + 0.5)))
  isDone = true
  await sim.settle(running)
  t.is((await sim.settle(storeOf('a').get('n'))).value % 1, 0.5)
})

test('P9: conflicts do not extend the deadline of update(), and the next queued update gets a full one', async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  const store = storeOf('c')
  const lastConflictAt = sim.now + 9500
  const beaten = store.update('n', async () => {
    await sim.sleep(WORK_MS)
    // The function outlives its update, so a write near the deadline could conflict with the next update.
    if (sim.now > lastConflictAt) await new Promise(() => {})
    await storeOf('d').put('n', 1)
    return 2
  })
  const next = store.update('n', (value) => sim.sleep(WORK_MS * 25).then(() => value + 10))
  const { code, ms } = await failure(beaten)
  t.is(code, 'TIMEOUT')
  t.true(ms >= 10_000 && ms < 10_500, `${ms} ms`)
  t.is((await sim.settle(next)).value, 11)
})

test('P9: an update() that fails or times out does not use up the deadline of those queued behind it', async (t) => {
  const { sim, storeOf } = await scene(t)
  const slow = (ms, result) => storeOf('c').update('n', (value) => sim.sleep(ms).then(() => result(value)))
  const add = (value = 0) => value + 1
  const all = [
    slow(6000, () => Promise.reject(new Error('no'))),
    slow(11_000, add),
    slow(6000, add),
    slow(1, add),
  ]
  const results = await sim.settle(Promise.allSettled(all))
  t.deepEqual(
    results.map(({ value, reason }) => value?.value ?? reason.code ?? reason.message),
    ['no', 'TIMEOUT', 1, 2],
  )
})

test('P9: while the store is down, queued updates fail together with STORE_UNAVAILABLE, and later ones succeed', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  const add = () => storeOf('c').update('n', (value = 0) => value + 1)
  sim.crash('a')
  const results = await sim.settle(Promise.allSettled(times(100, add)), 11_000)
  t.deepEqual([...new Set(results.map(({ reason }) => reason.code))], ['STORE_UNAVAILABLE'])
  await sim.restart('a')
  t.is((await sim.settle(add())).value, 1)
})
