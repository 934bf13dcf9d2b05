/**
 * Reads, writes and watches on a busy day, and when the store is missing, doubled or broken.
 */

import test from 'ava'
import { ZmqnetError } from '../../../../src/errors.ts'
import { MemoryStore } from '../../../../src/sim/store.ts'
import { scene, times, watcher } from './scene.ts'

/** Replaces some calls of the engine. */
const patched = (patch) => (source, name) => ({
  ...source,
  connect() {
    const engine = source.connect()
    return { ...engine, ...patch(engine, name) }
  },
})

test('a burst of 20,000 puts completes with default options, although it outlasts the default deadline', async (t) => {
  const { sim, storeOf } = await scene(t, { network: { delayMs: [100, 100] } })
  const startedAt = sim.now
  const written = await sim.settle(
    Promise.all(times(20_000, (index) => storeOf('c').put(`k${index}`, index))),
  )
  t.is(new Set(written.map(({ revision }) => revision)).size, 20_000)
  t.true(sim.now - startedAt > 10_000)
})

test('concurrent update() calls on one key from members and a client are each applied exactly once', async (t) => {
  const { sim, storeOf } = await scene(t)
  const stores = [...['a', 'b', 'c', 'd'].map(storeOf), (await sim.client('d')).store]
  const updates = times(1500, (index) => stores[index % 5].update('visits', (count = 0) => count + 1))
  const results = await sim.settle(Promise.all(updates), 600_000)
  t.deepEqual(
    results.map(({ value }) => value).sort((one, other) => one - other),
    times(1500, (index) => index + 1),
  )
})

for (const store of [['a'], ['a', 'b']])
  test(`a rolling restart of the serving members (${store}) fails no write, and watches miss no change`, async (t) => {
    const { sim, storeOf } = await scene(t, { store })
    const client = await sim.client({ seeds: ['a', 'b'] })
    const watchers = [storeOf('d'), client.store].map((each) => watcher(each, 'n/'))
    await sim.run(500)
    let isOver = false
    const revisions = []
    const writers = [storeOf('c'), storeOf('c'), client.store].map(async (each, index) => {
      while (!isOver) revisions.push((await each.put(`n/${index}`, 1)).revision)
    })
    for (const name of [...store, ...store]) {
      await sim.run(700)
      await sim.stop(name)
      await sim.run(1000)
      await sim.restart(name)
    }
    isOver = true
    await sim.settle(Promise.all(writers))
    await sim.run(3000)
    revisions.sort((one, other) => one - other)
    for (const { items } of watchers)
      t.deepEqual(
        items.slice(1).map(({ revision }) => revision),
        revisions,
      )
  })

for (const fault of ['crash', 'pause', 'cutStore'])
  for (const server of ['a', 'b'])
    test(`reads and watches continue after an injected ${fault} of the serving member "${server}"`, async (t) => {
      const { sim, storeOf } = await scene(t)
      const seen = watcher(storeOf('c'), '')
      await sim.run(300)
      sim[fault](server)
      const other = storeOf(server === 'a' ? 'b' : 'a')
      for (const value of [1, 2, 3]) await sim.settle(other.put('k', value))
      t.is((await sim.settle(storeOf('c').get('k'))).value, 3)
      await sim.runUntil(() => seen.items.length === 4, 8000)
      t.deepEqual(
        seen.items.map(({ changes, reset }) => [changes[0]?.value, reset]),
        [
          [undefined, true],
          [1, false],
          [2, false],
          [3, false],
        ],
      )
    })

test('a write with an unknown outcome is not retried, not even by update()', async (t) => {
  let writes = 0
  const commit = (engine) => async (transaction) => {
    const result = await engine.commit(transaction)
    if (transaction.writes[0].key === 'm') return result
    writes += 1
    throw new ZmqnetError({ code: 'STORE_UNAVAILABLE', outcome: 'unknown', message: 'the leader changed' })
  }
  const { sim, storeOf, failure } = await scene(t, {
    wrapStore: patched((engine) => ({ commit: commit(engine) })),
  })
  for (const store of [storeOf('a'), storeOf('c'), (await sim.client('c')).store]) {
    const error = await failure(store.update('n', (count = 0) => count + 1))
    t.like(error, { outcome: 'unknown', safeToRetry: false })
    t.is(error.message, 'Cannot update "n": the leader changed; the write may still commit')
  }
  t.deepEqual([writes, (await sim.settle(storeOf('c').get('n'))).value], [3, 3])
})

test('the initial snapshot of a watch is consistent at one revision, although it is read in pages', async (t) => {
  const { sim, storeOf } = await scene(t)
  const store = storeOf('c')
  const chunk = (start) => Object.fromEntries(times(100, (index) => [`m${start * 100 + index}`, 0]))
  await sim.settle(Promise.all(times(120, (start) => store.transaction({ put: chunk(start) }))))
  let isOver = false
  const writing = (async () => {
    for (let round = 0; !isOver; round++) await storeOf('a').transaction({ put: { a: round, z: round } })
  })()
  await sim.run(100)
  const seen = watcher(store, '')
  await sim.runUntil(() => seen.items.length > 2)
  isOver = true
  await sim.settle(writing)
  const [{ changes, revision }, next] = seen.items
  t.is(changes.length, 12_002)
  t.deepEqual(
    [changes[0].revision, changes.at(-1).revision, next.revision],
    [revision, revision, revision + 1],
  )
})

test('a watch that falls behind the kept history gets a new snapshot with reset: true', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  const watch = storeOf('c').watch('k')
  await sim.settle(storeOf('a').put('k-old', 1))
  await sim.settle(watch.next())
  await sim.settle(storeOf('a').delete('k-old'))
  await sim.settle(Promise.all(times(12_000, (index) => storeOf('a').put('k', Buffer.alloc(2000, index)))))
  const { value } = await sim.settle(watch.next())
  t.deepEqual([value.reset, value.changes.map(({ key }) => key)], [true, ['k']])
})

test('a watch ends when its signal aborts, on return(), and when its node closes', async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  const stop = new AbortController()
  const [one, other] = [{ signal: stop.signal }, {}].map((options) => storeOf('c').watch('', options))
  const last = watcher(storeOf('c'), '')
  await sim.settle(Promise.all([one.next(), other.next()]))
  const waiting = [one.next(), other.next()]
  await sim.run(100)
  stop.abort()
  t.is((await failure(waiting[0], 50)).code, 'ABORTED')
  await sim.settle(other.return(), 50)
  t.true((await waiting[1]).done)
  const closedAt = sim.now
  await sim.stop('c', { drain: 5000 })
  t.true(last.isOver && sim.now - closedAt < 200)
  t.like(sim.remains.at(-1), { hasAlarm: false, sockets: 0 })
})

test('if no member serves a store, operations fail with NO_STORE by their deadline', async (t) => {
  const { sim, storeOf, failure } = await scene(t, { store: false })
  for (const store of [storeOf('c'), (await sim.client('c')).store]) {
    const error = await failure(store.put('k', 1, { deadline: 800 }))
    t.like(error, { code: 'NO_STORE', outcome: 'not-sent', safeToRetry: true })
    t.is(
      error.message,
      'Cannot put "k": no member serves a store; give one the option "store" (serve --store)',
    )
    t.true(error.ms <= 800)
    t.is((await failure(store.watch().next(), 10_000)).code, 'NO_STORE')
    t.is((await failure(store.lock('x', t.fail, { wait: 500 }), 10_000)).code, 'NO_STORE')
    t.deepEqual(await sim.settle(store.status(), 100), { servers: [], locks: [], lockCount: 0 })
  }
  const burst = await sim.settle(Promise.allSettled(times(1000, () => storeOf('c').get('k'))), 10_001)
  t.deepEqual([...new Set(burst.map(({ reason }) => reason.code))], ['NO_STORE'])
})

test('if a mesh has two stores, operations fail with STORE_CONFLICT and name both, until one leaves', async (t) => {
  const access = { after: (_ms, task) => queueMicrotask(task), turn: (task) => task(), isCutOff: () => false }
  const second = new MemoryStore().sourceFor(access)
  const { sim, storeOf, failure } = await scene(t, {
    wrapStore: (source, name) => (name === 'b' ? second : source),
  })
  const { servers, problem } = await sim.settle(storeOf('c').status())
  t.is(problem.code, 'STORE_CONFLICT')
  t.is(servers.length, 2)
  t.is(sim.trace.filter((line) => /log warn: .*more than one store/.test(line)).length, 2)
  for (const name of ['a', 'b', 'c']) {
    const error = await failure(storeOf(name).put('k', 1), 100)
    t.true(error.code === 'STORE_CONFLICT' && servers.every(({ id }) => error.message.includes(id)))
  }
  sim.partition(['b'], ['a', 'c', 'd'])
  await sim.run(20_000)
  t.is((await failure(storeOf('c').get('k'))).code, 'STORE_CONFLICT')
  sim.heal()
  await sim.run(10_000)
  await sim.stop('b')
  await sim.run(100)
  await t.notThrowsAsync(sim.settle(storeOf('c').put('k', 1)))
})

test('if the engine hangs, store operations fail with STORE_UNAVAILABLE by their deadline, and calls still work', async (t) => {
  let hangs = false
  const hanging = (call) => (request) => (hangs ? new Promise(() => {}) : call(request))
  const wrapStore = patched(({ read, commit }) => ({ read: hanging(read), commit: hanging(commit) }))
  const { sim, storeOf, failure } = await scene(t, { wrapStore, store: ['a'] })
  sim.node('a').handle('echo', (body) => body)
  hangs = true
  for (const name of ['a', 'c']) {
    t.like(await failure(storeOf(name).put('k', 1), 10_000), {
      code: 'STORE_UNAVAILABLE',
      outcome: 'unknown',
    })
    t.like(await failure(storeOf(name).get('k'), 10_000), { code: 'STORE_UNAVAILABLE', safeToRetry: true })
  }
  t.is(await sim.settle(sim.node('c').call('echo', 1), 100), 1)
})

test('a member emits store:problem when it loses its database, and store:available when it returns', async (t) => {
  const { sim, storeOf, failure } = await scene(t, { store: ['a'] })
  const events = []
  for (const kind of ['store:problem', 'store:available'])
    sim.node('a').on(kind, (event) => events.push(event))
  sim.cutStore('a')
  t.like(await failure(storeOf('c').put('k', 1), 10_000), { code: 'STORE_UNAVAILABLE', safeToRetry: true })
  t.is((await sim.settle(storeOf('c').status())).servers[0].problem, 'the simulated store is cut off')
  const waiting = storeOf('c').put('k', 1)
  await sim.run(3000)
  sim.mendStore('a')
  await sim.settle(waiting)
  await sim.run(2000)
  t.deepEqual(
    events.map(({ kind }) => kind),
    ['store:problem', 'store:available'],
  )
})

test('a single timeout while opening the store is not logged', async (t) => {
  let tries = 0
  const late = new ZmqnetError({ code: 'STORE_UNAVAILABLE', message: 'it did not answer in time' })
  const wrapStore = patched(({ read }) => ({
    read: (range) => (tries++ === 0 ? Promise.reject(late) : read(range)),
  }))
  const { sim, storeOf } = await scene(t, { store: ['a'], wrapStore })
  await sim.settle(storeOf('c').put('k', 1))
  t.deepEqual(
    sim.trace.filter((line) => line.includes('the store')),
    [],
  )
})

test('an update() whose function hangs fails at its deadline or signal, and does not block later updates', async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  const hang = (options) => storeOf('c').update('k', () => new Promise(() => {}), options)
  t.like(await failure(hang({ deadline: 500 }), 500), { code: 'TIMEOUT', outcome: 'rejected' })
  t.is((await failure(hang(), 10_000)).code, 'TIMEOUT')
  const stop = new AbortController()
  sim.after(200, () => stop.abort())
  t.is((await failure(hang({ signal: stop.signal }), 200)).code, 'ABORTED')
  t.is((await sim.settle(storeOf('c').update('k', async () => 1))).value, 1)
})

test('the error of a failed put() names the real cause, even if its last retry is cut short by the deadline', async (t) => {
  const { sim, storeOf, failure } = await scene(t, { store: ['a'], network: { delayMs: [10, 40] } })
  sim.cutStore('a')
  for (let deadline = 1000; deadline < 1300; deadline += 15)
    t.like(await failure(storeOf('c').put('k', 1, { deadline })), {
      message: 'Cannot put "k": the simulated store is cut off',
    })
})
