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
  test(`a ${kind} gets the result of a job, or the message of its handler`, async (t) => {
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

  test(`the wait of a ${kind} for a result ends with its deadline, signal, cancel or close`, async (t) => {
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

  test(`the wait of a ${kind} for a result outlasts a first read that times out`, async (t) => {
    const { sim, partyOf } = await scene(t, { jobs: ['hub'] })
    const { jobs } = await partyOf(kind)
    sim.node('b').handle('mail', () => 'sent')
    const { id } = await sim.settle(jobs.add('mail'))
    sim.stall('hub', 15_000)
    t.is(await sim.settle(jobs.result('mail', id), 120_000), 'sent')
  })

  test(`the limits of a ${kind} pause a verb until they are removed`, async (t) => {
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
  'the result of a client outlasts a stop and a crash of its nodes, and an outage of the store',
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

test('a member with "jobs" in a mesh without a store reports that', async (t) => {
  const { sim, failure } = await scene(t, { jobs: ['a'], store: [] })
  t.like(await failure(sim.node('a').jobs.result('mail', '1')), { code: 'NO_STORE' })
  await sim.run(10_000)
  t.true(sim.trace.some((line) => /log warn: .*no member serves a store/.test(line)))
})

test('result rejects when the record of its job is set aside', async (t) => {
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
  test(`W21: a ${kind} gets the result of a job with \`keep: 0\`, which is forgotten at once`, async (t) => {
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

longTest('W21: more awaited results than watches lock out neither the runner nor the program', async (t) => {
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
})

test('W21: the waiters for one job share a watch, and read `aside/` only after a silent second', async (t) => {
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

test('W21: awaited results share their reads and their poll', async (t) => {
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

test('W21: a damaged record, or a waiter that gives up, affects no other waiter', async (t) => {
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
