/**
 * The runner and its store: imports, restores, outages and damage. format-1.jsonl is an export with jobs in
 * every state, as the first release with jobs wrote it. It must never be recorded again.
 */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { Restorable } from '../../../soak/store/restorable.ts'
import { HOUR, scene } from './scene.ts'

const EXPORT = 'test/features/jobs/runner/format-1.jsonl'
const VERB = 'mail/v1'

test('jobs in every state resume after store.import() of an export in format 1', async (t) => {
  const { sim, jobs, starts, work, jumpTo } = await scene(t)
  work('w', {}, VERB)
  await sim.settle(sim.node('x').store.import([readFileSync(EXPORT)]))
  await sim.run(20_000)
  t.is(starts.length, 0, 'the verb is paused')
  t.deepEqual(await jobs.result(VERB, 'done'), { sent: new Date(5) })
  t.like(await jobs.get(VERB, 'failed'), { state: 'failed', body: 'bad', error: 'no such mailbox' })
  t.true(await jobs.retry(VERB, 'failed'))
  await jobs.limit(VERB, {})
  await jumpTo(3 * HOUR)
  t.deepEqual(Object.fromEntries(starts.map(({ id, body, attempt }) => [id, [body, attempt]])), {
    backoff: ['bad', 2],
    failed: ['bad', 1],
    later: [undefined, 1],
    'nightly@2030-01-01T02:30:00.000Z': ['new', 1],
    'now/100%': [Buffer.from([1, 2]), 1],
    running: ['long', 2],
  })
  t.like((await jobs.status()).verbs, [{ done: 1 + starts.length, failed: 0 }])
  await jumpTo(25 * HOUR)
  t.is(await jobs.get(VERB, 'done'), undefined)
})

for (const [where, options] of Object.entries({ 'apart from': {}, beside: { jobs: ['store'] } }))
  test(`W1: a runner ${where} the store pauses during store.import(), and then runs all imported jobs`, async (t) => {
    const source = await scene(t, { nodes: ['store'], jobs: false })
    await source.addMany(150, {})
    const lines = []
    await source.sim.settle(
      (async () => {
        for await (const line of source.sim.node('store').store.export()) lines.push(line)
      })(),
    )
    const { sim, starts, work } = await scene(t, options)
    work('w')
    await sim.settle(sim.node('x').store.import(lines))
    await sim.run(3000)
    t.is(starts.length, 150)
  })

test('W1: imported jobs run even if a partition hid the import from the runner', async (t) => {
  const source = await scene(t, { nodes: ['store'], jobs: false })
  await source.jobs.add('v', 1, { id: 'due' })
  await source.jobs.add('v', 2, { id: 'later', delay: HOUR })
  const lines = []
  await source.sim.settle(
    (async () => {
      for await (const line of source.sim.node('store').store.export()) lines.push(line)
    })(),
  )
  const { sim, jobs, starts, work, runner } = await scene(t, { store: ['store', 'x'] })
  work('w')
  await sim.run(1000)
  await jobs.add('v', 0, { id: 'own' })
  await sim.run(1000)
  sim.partition([runner()], ['x'])
  await sim.settle(sim.node('x').store.import(lines, { merge: true }))
  await sim.run(20_000)
  t.deepEqual(
    starts.map(({ id }) => id),
    ['own', 'due'],
  )
})

test('W20: store.import() with merge replaces the jobs whose state has changed since the export', async (t) => {
  const { sim, jobs, keys } = await scene(t)
  const { store } = sim.node('x')
  await jobs.add('v', 0, { id: 'failed', attempts: 1 })
  await jobs.add('v', 0, { id: 'done', attempts: 1, keep: 20_000 })
  await jobs.add('v', 0, { id: 'backoff', backoff: HOUR })
  const lines = []
  await sim.settle(
    (async () => {
      for await (const line of store.export()) lines.push(line)
    })(),
  )
  let failing = ['failed', 'backoff']
  sim.node('w').handle('v', (_, { id }) => {
    if (failing.includes(id)) throw new Error('no')
  })
  await sim.run(1000)
  const before = await keys()
  await sim.settle(store.import(lines, { merge: true, dryRun: true }))
  t.deepEqual(await keys(), before)
  failing = ['done']
  await sim.settle(store.import(lines, { merge: true }))
  await sim.run(30_000)
  const idsIn = async (state) => (await jobs.list('v', state)).jobs.map(({ id }) => id)
  t.deepEqual([await idsIn('failed'), await idsIn('waiting')], [['done'], []])
  t.true(await jobs.retry('v', 'done'))
})

test("W1: after the store is restored from a backup, the runner starts the backup's jobs again", async (t) => {
  const disk = new Restorable()
  const wrapStore = () => disk.source
  const { sim, jobs, starts, work, addMany } = await scene(t, { wrapStore })
  await addMany(5, {})
  disk.backUp()
  work('w')
  await sim.runUntil(() => starts.length === 5)
  await sim.run(500)
  await disk.restore()
  await sim.runUntil(() => starts.length === 10)
  await sim.run(500)
  t.like((await jobs.status()).verbs, [{ done: 5, running: 0, due: 0 }])
})

test('W1: a damaged job record blocks only the jobs of its verb, and only until it is deleted', async (t) => {
  const key = 'zmqnet/jobs/now/v/000000000000001/bad/'
  const flipped = (entry) => (entry.key.endsWith(key) ? { ...entry, value: Buffer.alloc(9) } : entry)
  const wrapStore = (source) => ({
    ...source,
    connect(...args) {
      const engine = source.connect(...args)
      const read = (...args) =>
        engine.read(...args).then((page) => ({ ...page, entries: page.entries.map(flipped) }))
      return { ...engine, read }
    },
  })
  const { sim, jobs, work } = await scene(t, { wrapStore })
  await sim.settle(sim.node('x').store.put(key, 1))
  for (const verb of ['v', 'u']) {
    work('w', {}, verb)
    await jobs.add(verb, {}, { id: 'j' })
  }
  await jobs.result('u', 'j', { deadline: 1000 })
  t.true(sim.trace.some((line) => /The jobs of "v" wait: .* is damaged/.test(line)))
  await sim.settle(sim.node('x').store.delete(key))
  await jobs.result('v', 'j', { deadline: 2000 })
})

test('W6: neither a store outage nor a stalled worker blocks the shutdown of the runner', async (t) => {
  const { sim, jobs, starts, work, runner, addMany } = await scene(t)
  work('w', { concurrency: 1 })
  work('x', { concurrency: 1 })
  const added = await addMany(2, { ms: 1000, reply: 1 }, { attempts: 1 })
  await sim.runUntil(() => starts.length === 2)
  sim.stall('w', 30_000)
  const name = runner()
  sim.cutStore('store')
  await sim.run(1100)
  const since = sim.now
  await sim.stop(name, { drain: 60_000 })
  // The release of a lock has two tries of its own.
  t.true(sim.now - since < 7000, `${sim.now - since}`)
  sim.mendStore('store')
  for (const { id } of added) t.is(await jobs.result('v', id), 1)
  t.is(starts.length, 2)
})

test("W13: a closing worker waits to deliver a job's outcome that its crashed runner could not commit", async (t) => {
  const { sim, jobs, starts, work, runner } = await scene(t)
  work('w')
  await jobs.add('v', { ms: 1000 }, { id: 'j', attempts: 1 })
  await sim.run(500)
  sim.cutStore('store')
  await sim.run(1000)
  sim.crash(runner())
  void sim.node('w').close({ drain: 30_000 })
  await sim.run(1000)
  sim.heal()
  await sim.run(40_000)
  t.like(await jobs.get('v', 'j'), { state: 'done' })
  t.is(starts.length, 1)
})

for (const [order, names] of Object.entries({ after: ['a', 'w'], before: ['w', 'a'] }))
  test(`W13: committed job outcomes do not delay a worker that closes ${order} its runner`, async (t) => {
    const { sim, jobs, work } = await scene(t, { jobs: ['a'] })
    work('w')
    await jobs.result('v', (await jobs.add('v', {})).id)
    const since = sim.now
    for (const name of names) await sim.stop(name)
    t.true(sim.now - since < 500)
  })

for (const hasJobs of [false, true])
  test(`W1: a failed import ${hasJobs ? 'with' : 'without'} job records blocks ${hasJobs ? 'all' : 'no'} jobs`, async (t) => {
    const { sim, jobs, starts, work, addMany } = await scene(t)
    const { store } = sim.node('x')
    await sim.settle(Promise.all(Array.from({ length: 250 }, (_, index) => store.put(`a/${index}`, 1))))
    await addMany(60, {}, { delay: HOUR })
    const lines = []
    await sim.settle(
      (async () => {
        for await (const line of store.export()) lines.push(line)
      })(),
    )
    // The second cut has read some jobs, but written none.
    await t.throwsAsync(sim.settle(store.import(lines.slice(0, hasJobs ? -1 : 280), { merge: true })))
    work('w')
    await jobs.add('v', {})
    await sim.run(2000)
    t.is(starts.length, hasJobs ? 0 : 1)
    await t.throwsAsync(sim.settle(store.import(lines.slice(0, 150), { merge: true })))
    await sim.run(2000)
    t.is(starts.length, hasJobs ? 0 : 1)
  })
