/** The methods of a producer that need a runner: result, cancel, retry and limit. */

import { once } from 'node:events'
import test from 'ava'
import { keyOf } from '../../../src/features/jobs/records.ts'
import { changed } from '../../soak/store/plants.ts'
import { longTest } from '../../support/long.ts'
import { recordStore } from '../../support/store-requests.ts'
import { scene, times } from './producer-scene.ts'

const HOUR_MS = 3_600_000

for (const kind of ['member', 'client']) {
  test(`jobs.result() on a ${kind} returns the result, or rejects with HANDLER_FAILED and the handler's message`, async (t) => {
    const { sim, failure, partyOf } = await scene(t, { jobs: ['hub'] })
    const { jobs } = await partyOf(kind)
    let isBroken = true
    sim.node('b').handle('echo', (body) => {
      if (body === 'bad' && isBroken) throw new Error('no such mailbox')
      return body
    })
    for (const body of [undefined, Buffer.from('ab'), { at: new Date(1) }]) {
      const { id } = await sim.settle(jobs.add('echo', body))
      t.deepEqual(await sim.settle(jobs.result('echo', id)), body)
      t.like(await sim.settle(jobs.get('echo', id)), { state: 'done', attempt: 1, result: body })
    }
    await sim.settle(jobs.add('echo', 'bad', { id: '1', attempts: 2, backoff: 100 }))
    t.like(await failure(jobs.result('echo', '1')), {
      code: 'HANDLER_FAILED',
      message: 'Cannot await the job "1" of "echo": it has failed: no such mailbox',
      remote: { message: 'no such mailbox' },
    })
    const failed = { id: '1', state: 'failed', attempt: 2, body: 'bad', error: 'no such mailbox' }
    t.like(await sim.settle(jobs.get('echo', '1')), failed)
    t.like((await sim.settle(jobs.list('echo', 'failed'))).jobs, [failed])
    isBroken = false
    t.true(await sim.settle(jobs.retry('echo', '1')))
    t.is(await sim.settle(jobs.result('echo', '1')), 'bad')
    t.false(await sim.settle(jobs.retry('echo', '1')))
    t.false(sim.trace.some((line) => line.includes('no member has the option')))
  })

  test(`jobs.result() on a ${kind} rejects on its deadline, its abort signal, jobs.cancel() or close()`, async (t) => {
    const { sim, failure, partyOf } = await scene(t, { jobs: ['hub'] })
    const party = await partyOf(kind)
    const { jobs } = party
    for (const id of ['1', '2']) await sim.settle(jobs.add('mail', 0, { id, delay: HOUR_MS }))
    await sim.settle(jobs.add('mail', 0, { id: 'n', cron: '0 0 1 1 *' }))
    t.like(await failure(jobs.result('mail', '1', { deadline: 3000 }), 3100), { code: 'TIMEOUT' })
    t.like(await failure(jobs.result('mail', 'unknown')), { code: 'FORGOTTEN' })
    t.like(await failure(jobs.result('mail', 'n')), { code: 'INVALID_ARGUMENT' })
    const stop = new AbortController()
    const waits = [
      jobs.result('mail', '1', { signal: stop.signal }),
      jobs.result('mail', '1'),
      jobs.result('mail', '2'),
    ]
    const codes = Promise.all(waits.map((wait) => wait.catch(({ code }) => code)))
    await sim.run(1000)
    stop.abort()
    t.true(await sim.settle(jobs.cancel('mail', '1')))
    await sim.run(1000)
    await sim.settle(party.close({ drain: 20_000 }), 1000)
    t.deepEqual(await codes, ['ABORTED', 'FORGOTTEN', 'CLOSED'])
  })

  test(`jobs.result() on a ${kind} still resolves when its first store read times out`, async (t) => {
    const { sim, partyOf } = await scene(t, { jobs: ['hub'] })
    const { jobs } = await partyOf(kind)
    sim.node('b').handle('mail', () => 'sent')
    const { id } = await sim.settle(jobs.add('mail'))
    sim.stall('hub', 15_000)
    t.is(await sim.settle(jobs.result('mail', id), 120_000), 'sent')
  })

  test(`jobs.limit() with concurrency: 0 on a ${kind} pauses a verb until the limit is removed`, async (t) => {
    const { sim, partyOf } = await scene(t, { jobs: ['hub'] })
    const { jobs } = await partyOf(kind)
    sim.node('b').handle('mail', (_body, { signal }) => once(signal, 'abort'))
    await sim.settle(jobs.limit('mail', { concurrency: 0 }))
    const { id } = await sim.settle(jobs.add('mail', 1))
    await sim.run(10_000)
    t.like(await sim.settle(jobs.get('mail', id)), { state: 'waiting' })
    await sim.settle(jobs.limit('mail', {}))
    await sim.run(2000)
    const running = { id, state: 'running', attempt: 1, body: 1 }
    t.like(await sim.settle(jobs.get('mail', id)), running)
    t.like((await sim.settle(jobs.list('mail', 'running'))).jobs, [running])
  })
}

longTest(
  'jobs.result() on a client survives a stop and a crash of its node, and a store outage',
  async (t) => {
    const { sim, partyOf } = await scene(t, { jobs: ['hub'], nodes: ['hub', 'a', 'b', 'c'], store: true })
    const client = await partyOf('client')
    const { id } = await sim.settle(client.jobs.add('mail', 0, { delay: 300_000 }))
    const result = client.jobs.result('mail', id)
    for (const end of ['stop', 'crash']) {
      await sim.run(20_000)
      const { node } = client
      await sim[end](node)
      await sim.run(10_000)
      t.not(client.node, node)
      await sim.restart(node)
    }
    for (const name of sim.names) sim.cutStore(name)
    await sim.run(90_000)
    sim.heal()
    sim.node('b').handle('mail', () => 'sent')
    t.is(await sim.settle(result, 300_000), 'sent')
  },
)

test('without a store, jobs.result() rejects with NO_STORE, and a node with the jobs option warns', async (t) => {
  const { sim, failure } = await scene(t, { jobs: ['a'], store: [] })
  t.like(await failure(sim.node('a').jobs.result('mail', '1')), { code: 'NO_STORE' })
  await sim.run(10_000)
  t.true(sim.trace.some((line) => /log warn: .*no member serves a store/.test(line)))
})

test("jobs.result() rejects with STORE_DAMAGED when the job's unreadable record is quarantined", async (t) => {
  const { sim, store, keys, failure } = await scene(t, { jobs: ['hub'] })
  const { jobs } = sim.node('a')
  await sim.settle(jobs.add('mail', 0, { id: '1' }))
  await sim.settle(store.put((await keys('now/'))[0], { format: 2 }))
  const early = jobs.result('mail', '1')
  sim.node('b').handle('mail', () => {})
  t.like(await failure(early), { code: 'STORE_DAMAGED' })
  t.like(await failure(jobs.result('mail', '1'), 2000), { code: 'STORE_DAMAGED' })
})

for (const kind of ['member', 'client'])
  test(`W21: jobs.result() on a ${kind} still returns the result of a keep: 0 job just after its deletion`, async (t) => {
    const { sim, failure, partyOf } = await scene(t, { jobs: ['hub'] })
    const { jobs } = await partyOf(kind)
    sim.node('b').handle('echo', (body) => body)
    const { id } = await sim.settle(jobs.add('echo', 7, { keep: 0 }))
    await sim.run(1000)
    t.is(await sim.settle(jobs.get('echo', id)), undefined)
    t.is(await sim.settle(jobs.result('echo', id)), 7)
    await sim.run(20_000)
    t.like(await failure(jobs.result('echo', id)), { code: 'FORGOTTEN' })
  })

longTest(
  'W21: more pending jobs.result() calls than the watch limit block neither the runner nor store.watch()',
  async (t) => {
    const { sim } = await scene(t, { nodes: ['hub', 'a'], store: true, jobs: true })
    const { runner } = await sim.settle(sim.node('a').jobs.status())
    const next = sim.node(runner === 'a' ? 'hub' : 'a')
    const added = await sim.settle(Promise.all(times(4200, (index) => next.jobs.add('echo', index))))
    const results = Promise.all([...added, ...added].map(({ id }) => next.jobs.result('echo', id)))
    await sim.run(900)
    await sim.stop(runner)
    t.true((await sim.settle(next.store.watch('own/').next())).value.reset)
    next.handle('echo', (body) => body)
    t.deepEqual(
      await sim.settle(results),
      times(8400, (index) => index % 4200),
    )
  },
)

test('W21: jobs.result() calls for one job share a watch, and look for a quarantined record only after 1 s', async (t) => {
  const reads = []
  const wrapStore = (source) =>
    changed(
      source,
      (engine) => ({ read: (range, ms) => reads.push(range) && engine.read(range, ms) }),
      () => {},
    )
  const { sim } = await scene(t, { wrapStore })
  const { jobs } = sim.node('a')
  await sim.settle(jobs.add('mail', 0, { id: '1' }))
  for (let waiter = 0; waiter < 10; waiter++) jobs.result('mail', '1').catch(() => {})
  const counts = () => [
    reads.filter(({ prefix }) => prefix?.includes('/id/mail/')).length,
    reads.filter(({ from }) => from.includes('/aside/')).length,
  ]
  await sim.run(900)
  t.deepEqual(counts(), [1, 0])
  await sim.run(5000)
  t.deepEqual(counts(), [1, 2])
})

test('W21: 300 concurrent jobs.result() calls are batched into fewer than 60 store requests', async (t) => {
  const { sim } = await scene(t, { jobs: ['hub'] })
  const { jobs } = sim.node('a')
  const added = await sim.settle(Promise.all(times(300, (index) => jobs.add('echo', index))))
  const requests = recordStore(sim.node('a'))
  const results = Promise.all(added.map(({ id }) => jobs.result('echo', id)))
  await sim.run(500)
  t.true(requests.length < 60, `${requests.length} requests for 300 waiters`)
  sim.node('b').handle('echo', (body) => body)
  t.deepEqual(
    await sim.settle(results),
    times(300, (index) => index),
  )
})

test('W21: a damaged record, an abort or a timeout in one jobs.result() call affects no other call', async (t) => {
  const { sim, store } = await scene(t, { jobs: ['hub'] })
  const { jobs } = sim.node('a')
  const ids = ['first', 'damaged', 'aborted', 'hasty', 'fine', 'last']
  await sim.settle(Promise.all(ids.map((id) => jobs.add('echo', id, { id }))))
  const requests = recordStore(sim.node('a'))
  const stop = new AbortController()
  const options = { aborted: { signal: stop.signal }, hasty: { deadline: 300 } }
  const ends = Promise.all(ids.map((id) => jobs.result('echo', id, options[id]).catch(({ code }) => code)))
  await sim.run(200)
  const [key, ...others] = ['damaged', 'aborted', 'first'].map((id) => keyOf('id', 'echo', id))
  t.true(
    requests.some(
      ({ kind, keys }) => kind === 'changes' && [key, ...others].every((each) => keys?.includes(each)),
    ),
  )
  stop.abort()
  await sim.settle(store.put(key, 'no record'))
  await sim.run(500)
  sim.node('b').handle('echo', (body) => body)
  t.deepEqual(await sim.settle(ends), ['first', 'STORE_DAMAGED', 'ABORTED', 'TIMEOUT', 'fine', 'last'])
})
