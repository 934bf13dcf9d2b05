/**
 * Locks and exclusive tasks while holders and serving members die, freeze, stop and are cut off.
 */

import test from 'ava'
import { aborted, holder, scene, times } from './scene.ts'

/** Virtual durations of work. */
const [SHORT_MS, STOP_MS, WORK_MS] = [1, 300, 700]

test('waiting members and clients get a lock in FIFO order, with rising fencing tokens', async (t) => {
  const { sim, storeOf } = await scene(t)
  const stores = [...['a', 'b', 'c', 'd'].map(storeOf), (await sim.client('d')).store]
  const first = holder(sim, stores[0], 'x')
  await sim.run(500)
  const order = []
  const all = []
  for (let index = 0; index < 15; index++) {
    all.push(stores[index % 5].lock('x', ({ token }) => order.push({ index, token }), { wait: 60_000 }))
    await sim.run(100)
  }
  // Longer than one request of a waiter lasts.
  await sim.run(17_000)
  first.release()
  await sim.settle(Promise.all(all))
  t.deepEqual(
    order.map(({ index }) => index),
    times(15, (index) => index),
  )
  t.true(order.every(({ token }, index) => token > (order[index - 1] ?? first.lock).token))
})

test('600 lock() calls on one name and 5,000 on distinct names all complete with default options', async (t) => {
  const { sim, storeOf } = await scene(t, { network: { delayMs: [1, 1] } })
  let [inside, done] = [0, 0]
  const work = async () => {
    t.is(inside++, 0)
    await sim.sleep(SHORT_MS)
    inside -= 1
  }
  const one = times(600, (index) => storeOf(index % 2 ? 'c' : 'd').lock('x', work))
  const many = times(5000, (index) => storeOf('c').lock(`own/${index}`, () => done++))
  await sim.settle(Promise.all([...one, ...many]))
  t.is(done, 5000)
  t.is((await sim.settle(storeOf('c').status())).lockCount, 0)
})

for (const victim of ['a', 'b', 'c'])
  for (const fault of ['crash', 'pause'])
    test(`after a ${fault} of its holder "${victim}", a lock passes to the next waiter only when its ttl ends`, async (t) => {
      const { sim, storeOf } = await scene(t)
      const old = holder(sim, storeOf(victim), 'x', { ttl: 6000 })
      await sim.runUntil(() => old.lock !== undefined)
      const next = holder(sim, storeOf('d'), 'x')
      await sim.run(14_100)
      t.is(next.lock, undefined)
      sim[fault](victim)
      const faultAt = sim.now
      await sim.runUntil(() => next.lock !== undefined)
      t.true(sim.now - faultAt > 4000 && sim.now - faultAt <= 7000, `${sim.now - faultAt} ms`)
      t.false(old.lock.held)
      t.true(next.lock.token > old.lock.token)
      next.release()
    })

test('a partitioned lock holder gets LOCK_LOST before its successor starts, and cannot write', async (t) => {
  const { sim, storeOf, failure } = await scene(t, { clocks: { c: { rate: 0.9, wallAheadMs: 9e6 } } })
  const old = holder(sim, storeOf('c'), 'x')
  await sim.run(5000)
  const next = holder(sim, storeOf('d'), 'x')
  sim.partition(['c'], ['a', 'b', 'd'])
  await sim.runUntil(() => next.lock !== undefined)
  t.true(old.until < next.since)
  t.like(await failure(storeOf('c').put('k', 1, { lock: old.lock })), {
    code: 'LOCK_LOST',
    outcome: 'rejected',
  })
  await sim.settle(old.done)
  t.like(old.error, { code: 'LOCK_LOST', safeToRetry: false })
  next.release()
})

test("the store rejects a stale holder's write with LOCK_LOST, even while its lock.held is still true", async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  sim.skew('c', { rate: 0.1 })
  const old = holder(sim, storeOf('c'), 'x', { ttl: 2000 })
  await sim.run(300)
  const next = holder(sim, storeOf('d'), 'x')
  await sim.runUntil(() => next.lock !== undefined)
  t.true(old.lock.held)
  const { lock } = old
  t.is((await failure(storeOf('c').put('k', 1, { lock }))).code, 'LOCK_LOST')
  t.is(
    (await failure(storeOf('c').transaction({ if: { k: null }, put: { k: 1 } }, { lock }))).code,
    'LOCK_LOST',
  )
  t.is(await sim.settle(storeOf('d').get('k')), undefined)
  t.false((await sim.settle(storeOf('d').transaction({ if: { k: 1 } }, { lock: next.lock }))).ok)
})

for (const fault of ['crash', 'pause', 'stop', 'cutStore'])
  for (const server of ['a', 'b'])
    test(`locks stay held through an injected ${fault} of the serving member "${server}"`, async (t) => {
      const { sim, storeOf } = await scene(t)
      const stores = [storeOf('c'), (await sim.client('c')).store]
      const held = stores.map((store, index) => holder(sim, store, `x${index}`, { ttl: 3000 }))
      await sim.run(500)
      const next = holder(sim, storeOf('d'), 'x0')
      await sim.run(500)
      await sim[fault](server)
      await sim.run(12_000)
      t.deepEqual([...held.map(({ lock }) => lock.held), next.lock], [true, true, undefined])
      for (const each of held) each.release()
      await sim.run(300)
      t.true(next.lock?.held)
    })

test('lock() succeeds by rereading the owner if the reply to its commit is lost', async (t) => {
  let isLost = false
  const wrapStore = (source) => ({
    ...source,
    connect() {
      const engine = source.connect()
      const commit = async (transaction) => {
        const result = await engine.commit(transaction)
        if (isLost || !transaction.writes[0].key.startsWith('o/')) return result
        isLost = true
        return new Promise(() => {})
      }
      return { ...engine, commit }
    },
  })
  const { sim, storeOf } = await scene(t, { wrapStore })
  const held = holder(sim, storeOf('c'), 'x', { ttl: 60_000 })
  await sim.runUntil(() => held.lock !== undefined, 10_000)
  t.true(isLost)
  const { locks } = await sim.settle(storeOf('d').status())
  t.deepEqual(locks, [{ name: 'x', holder: 'c', token: held.lock.token, ttl: 60_000 }])
})

test('waiters that timed out, aborted, crashed or closed do not get the lock', async (t) => {
  const { sim, storeOf, failure } = await scene(t, { nodes: ['a', 'b', 'c', 'd', 'e'] })
  const first = holder(sim, storeOf('a'), 'x')
  await sim.run(200)
  const busy = await failure(storeOf('c').lock('x', t.fail, { wait: 700 }))
  t.is(busy.message, 'Cannot lock "x": "a" holds it, after a wait of 700 ms')
  t.is((await failure(storeOf('c').lock('x', t.fail, { wait: 0 }))).code, 'LOCK_BUSY')
  const stop = new AbortController()
  const gone = [
    holder(sim, storeOf('c'), 'x', { signal: stop.signal }),
    holder(sim, storeOf('d'), 'x'),
    holder(sim, storeOf('e'), 'x'),
    holder(sim, (await sim.client('c')).store, 'x'),
  ]
  await sim.run(300)
  const last = holder(sim, storeOf('c'), 'x')
  stop.abort()
  sim.crash('d')
  sim.crash('client-1')
  await sim.stop('e')
  await sim.run(1500)
  first.release()
  await sim.runUntil(() => last.lock !== undefined, 100)
  t.deepEqual(
    gone.map(({ lock, error }) => lock ?? error?.code),
    ['ABORTED', undefined, 'CLOSED', undefined],
  )
})

test('close() lets the work under a lock finish, and then releases the lock', async (t) => {
  const { sim, storeOf } = await scene(t)
  const client = await sim.client('c')
  const parties = [
    [storeOf('a'), () => sim.stop('a')],
    [client.store, () => sim.settle(client.close())],
  ]
  for (const [store, close] of parties) {
    const work = store.lock('x', async (lock) => {
      await sim.sleep(WORK_MS)
      await store.put('paid', true, { lock })
    })
    const endless = holder(sim, store, 'y')
    await sim.run(200)
    await close()
    await work
    t.is(endless.error.code, 'CLOSED')
    t.deepEqual((await sim.settle(storeOf('d').status())).locks, [])
  }
})

/** Each run of the task, with its end. */
async function electing(t, options = {}) {
  const runs = []
  const holder = {}
  const setup = (node, name) => {
    const task = async (signal, lock) => {
      const run = { name, token: lock.token, from: holder.sim?.now ?? 0 }
      runs.push(run)
      options.inTask?.(name)
      await aborted(signal)
      await holder.sim.sleep(STOP_MS)
      run.to = holder.sim.now
    }
    if (name !== 'a') node.run('billing', task, { exclusive: true, ttl: 4000 })
  }
  Object.assign(holder, await scene(t, { setup, store: options.store ?? ['a'] }))
  return { ...holder, runs }
}

test('an exclusive task never runs on two nodes at once, in a rolling restart or a partition', async (t) => {
  const { sim, runs } = await electing(t)
  for (let round = 0; round < 4; round++) {
    const { name } = runs.at(-1)
    await sim.stop(name)
    await sim.run(200)
    t.is(runs.length, round + 2, 'it has moved at once')
    await sim.restart(name)
    await sim.run(6000)
  }
  const { name } = runs.at(-1)
  sim.partition(
    [name],
    sim.names.filter((each) => each !== name),
  )
  await sim.run(20_000)
  sim.heal()
  await sim.run(20_000)
  t.is(runs.length, 6)
  t.true(
    runs.every(
      ({ from, token }, index) =>
        index === 0 || (from >= runs[index - 1].to && token > runs[index - 1].token),
    ),
  )
})

test('an exclusive task that fails moves to another node', async (t) => {
  let broken = ''
  const inTask = (name) => {
    broken ||= name
    if (name === broken) throw new Error('broken')
  }
  const { sim, runs } = await electing(t, { inTask })
  await sim.run(30_000)
  t.is(runs.length, 2)
  t.not(runs[1].name, broken)
})

test('without a store, an exclusive task does not run, and each node emits store:problem once', async (t) => {
  const { sim, runs } = await electing(t, { store: false })
  await sim.run(30_000)
  t.deepEqual(runs, [])
  t.is(sim.trace.filter((line) => /event store:problem .*no member serves a store/.test(line)).length, 3)
  const run = (options) => () => sim.node('a').run('t', () => {}, options)
  t.throws(run({ exclusive: true, copies: 2 }), { message: /"copies" must be 1/ })
  t.throws(run({ exclusive: true, ttl: 10 }), { message: /milliseconds from 500/ })
  t.throws(run({ exclusive: 'yes' }), { code: 'INVALID_ARGUMENT' })
})

for (const fault of ['stall', 'pause'])
  test(`a ${fault} of a serving member delays lock() only briefly, and leaves no lock held`, async (t) => {
    const { sim, storeOf } = await scene(t)
    const faultAt = sim.now
    sim[fault]('b', 10_000)
    const all = times(8, (index) =>
      storeOf('a').lock(`x${index}`, () => sim.now - faultAt, { ttl: 60_000, wait: 1000 }),
    )
    t.true(Math.max(...(await sim.settle(Promise.all(all)))) < 1500)
    await sim.run(10_000)
    sim.resume('b')
    await sim.run(1500)
    t.deepEqual((await sim.settle(storeOf('c').status())).locks, [])
  })

test('lock() succeeds although the event loop of the only serving member is blocked repeatedly', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  for (let at = 0; at < 30_000; at += 1550) sim.after(at, () => sim.stall('a', 1500))
  await t.notThrowsAsync(
    sim.settle(
      storeOf('c').lock('x', () => {}),
      15_000,
    ),
  )
})
