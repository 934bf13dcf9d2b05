/** Jobs beside calls, hung handlers, stalls and old schemas, in the simulator (W4, W24, V19). */

import test from 'ava'
import type { Simulation } from '../../../../src/sim/index.ts'
import { changed } from '../../../soak/store/plants.ts'
import { scene } from './scene.ts'

/** Longer than a worker keeps a slot for an ordinary caller. */
const COMMIT_MS = 80
const ONE_RUNNER = { nodes: ['store', 'a', 'w', 'x'], jobs: ['a'] }

test('V19: jobs behind hung handlers stay due, use no attempt, and start when a slot is free', async (t) => {
  const { sim, jobs, addMany } = await scene(t, ONE_RUNNER)
  const [hung, started] = [[], []]
  const work = (hangs, { attempt }) =>
    hangs ? new Promise((end) => hung.push(end)) : void started.push(attempt)
  sim.node('w').handle('v', work, { concurrency: 2 })
  await jobs.add('v', true, { attempts: 2, deadline: 500, backoff: 0 })
  await sim.run(8000)
  t.true(sim.trace.some((line) => line.includes('past their deadline hold all 2 slots of "v"')))
  await addMany(3, false, { attempts: 1 })
  await sim.run(500)
  const revision = async () => (await sim.settle(sim.node('x').store.get('zmqnet/jobs/count/v/'))).revision
  const before = await revision()
  await sim.run(5000)
  t.is(await revision(), before, 'nothing is claimed in vain')
  const [{ running, due, oldestDueMs }] = (await jobs.status()).verbs
  t.deepEqual([running, due, oldestDueMs > 5000], [0, 3, true])
  sim.after(0, hung[0], 'w')
  await sim.run(500)
  t.deepEqual(started, [1, 1, 1])
})

test("V19: a job starts even if the worker's notification of a free slot is lost", async (t) => {
  const { sim, jobs, starts, work } = await scene(t, ONE_RUNNER)
  sim.node('w').handle('v', () => new Promise(() => {}), { concurrency: 1 })
  await jobs.add('v', {}, { attempts: 2, deadline: 500, backoff: 0 })
  await sim.run(3000)
  work('w', { concurrency: 1 })
  await sim.runUntil(() => starts.length === 1, 2000)
  t.is(starts[0].attempt, 2)
})

for (const callers of [['a'], ['x'], ['a', 'x']])
  test(`V19: neither jobs nor the calls from nodes ${callers} starve on one worker slot, even with a slow store`, async (t) => {
    let sim: Simulation
    const pause = () => sim?.sleep(COMMIT_MS, 'store')
    const slow = (engine) => ({
      commit: (...args) => Promise.resolve(pause()).then(() => engine.commit(...args)),
    })
    const all = await scene(t, { ...ONE_RUNNER, wrapStore: (source) => changed(source, slow, () => {}) })
    ;({ sim } = all)
    all.work('w', { concurrency: 1 })
    await sim.run(200)
    const loop = async (from) => {
      for (;;) await sim.node(from).call('v', { ms: 50, from }, { deadline: 60_000 })
    }
    for (const from of [...callers, ...callers]) loop(from).catch(() => {})
    await all.addMany(96, { ms: 50, from: 'store' }, { attempts: 1 })
    const since = all.starts.length
    await sim.run(8000)
    for (const from of [...callers, 'store']) {
      const count = all.starts.slice(since).filter(({ body }) => body.from === from).length
      t.true(count >= 6, `${count} of ${from}`)
    }
    t.deepEqual(all.failures, [])
  })

test('W4: after a worker stall of any length, at most twice the perSecond limit of jobs start in a second', async (t) => {
  const { sim, jobs, starts, work, addMany } = await scene(t, ONE_RUNNER)
  work('w')
  await jobs.limit('v', { perSecond: 5 })
  await addMany(150, { ms: 10 })
  for (const ms of [1400, 2300, 5000]) {
    const count = starts.length
    await sim.runUntil(() => starts.length > count)
    await sim.run(950)
    sim.stall('w', ms)
    await sim.run(ms + 2000)
  }
  const inSecond = starts.map((one) => starts.filter(({ at }) => at >= one.at && at < one.at + 980).length)
  t.is(Math.max(...inSecond), 10)
})

const schemaOf = (isValid) => ({
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (isValid(value) ? { value } : { issues: [{ message: 'unknown' }] }),
  },
})

test("W24: a job that one worker's schema rejects goes to another worker, and fails when all reject it", async (t) => {
  const { sim, jobs, starts, failures, work, addMany } = await scene(t, ONE_RUNNER)
  work('w', { concurrency: 4, body: schemaOf(({ kind }) => kind === 'old') })
  work('x', { concurrency: 1, body: schemaOf(({ kind }) => kind !== 'bad') })
  await sim.run(200)
  await addMany(12, { kind: 'new', ms: 100 }, { attempts: 1 })
  await sim.runUntil(() => starts.length === 12, 5000)
  await jobs.add('v', { kind: 'new', ms: 5000 })
  await sim.runUntil(() => starts.length === 13)
  await jobs.add('v', { kind: 'bad' }, { id: 'bad' })
  await sim.runUntil(() => failures.length > 0, 9000)
  t.like(failures, [{ id: 'bad', attempt: 1 }])
})

test("W24: a job that one worker's schema rejects waits for a stalled worker instead of failing", async (t) => {
  const { sim, jobs, starts, work } = await scene(t, ONE_RUNNER)
  work('w', { body: schemaOf(() => false) })
  work('x')
  await sim.run(200)
  sim.stall('x', 15_000)
  await sim.run(11_000)
  await jobs.result('v', (await jobs.add('v', {}, { attempts: 1 })).id)
  t.like(starts, [{ name: 'x', attempt: 1 }])
})

test("W24: jobs that one worker's schema rejects block no other job while the accepting worker is full", async (t) => {
  const { sim, jobs, starts, work, addMany } = await scene(t, ONE_RUNNER)
  work('w', { concurrency: 1, body: schemaOf(({ kind }) => kind === 'old') })
  work('x', { concurrency: 1 })
  await sim.run(200)
  await addMany(9, { kind: 'new', ms: 60_000 })
  await jobs.result('v', (await jobs.add('v', { kind: 'old' })).id, { deadline: 2000 })
  t.is(starts.length, 2)
})

test('V19: a worker with an open circuit breaker still gets a job every 5 s while the other worker is full', async (t) => {
  const { sim, starts, work, addMany } = await scene(t, ONE_RUNNER)
  work('x', { concurrency: 1 })
  await addMany(1, { ms: 60_000 })
  await sim.runUntil(() => starts.length === 1)
  work('w', { concurrency: 1 })
  await addMany(20, { errors: 1 }, { attempts: 1 })
  await sim.run(22_000)
  const times = [...starts.map(({ at }) => at), sim.now]
  t.true(times.every((at, index) => at - (times[index - 1] ?? at) < 5000))
})
