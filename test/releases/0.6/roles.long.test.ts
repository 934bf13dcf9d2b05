/**
 * Programs written against release 0.6 for jobs, counters and `until: { group }`. They run with today's
 * package alone, and with 0.6 in each role of a mesh.
 */

import { once } from 'node:events'
import { HANGS_MS, signal, until, within } from '../../support/mesh.ts'
import { BODY, bothWays, PATIENT } from '../shared/mesh.ts'
import { meshOf, testRoles, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

const HOUR = 3_600_000

async function addsAndRetries(t, { worker, client }, user, verb) {
  const { jobs, store } = user
  let hasCard = false
  worker.handle(verb, (body, { id, attempt, headers, client }) => {
    if (id === 'flaky' && attempt === 1) throw new Error('busy')
    if (id === 'final' && !hasCard) throw Object.assign(new Error('No card'), { data: { retry: false } })
    return { body, attempt, tenant: headers.tenant, client: client ?? null }
  })
  const order = { if: { [verb]: null }, put: { [verb]: 'placed' } }
  const options = { id: 'flaky', headers: { tenant: 'a' }, backoff: 0, with: order }
  t.like(await jobs.add(verb, BODY, options), { id: 'flaky', added: true })
  t.like(await jobs.add(verb, 1, { id: 'flaky' }), { added: false, reason: 'exists' })
  t.like(await jobs.add(verb, 1, { with: order }), { added: false, reason: 'condition' })
  t.like(await store.get(verb), { value: 'placed' })
  const reply = { body: BODY, attempt: 2, tenant: 'a', client: user === client ? client.name : null }
  t.deepEqual(await jobs.result(verb, 'flaky', WAIT), reply)
  await jobs.add(verb, 2, { id: 'final', delay: 1 })
  await t.throwsAsync(jobs.result(verb, 'final', WAIT), { code: 'HANDLER_FAILED', message: /No card/ })
  t.like(await jobs.list(verb, 'failed'), { jobs: [{ id: 'final', attempt: 1, body: 2, error: 'No card' }] })
  hasCard = true
  t.true(await jobs.retry(verb, 'final'))
  t.like(await jobs.result(verb, 'final', WAIT), { body: 2, attempt: 1 })
}

async function pausesAndCancels(t, { worker }, { jobs }, verb) {
  const signals = []
  worker.handle(verb, async (_, context) => {
    signals.push(context.signal)
    await once(context.signal, 'abort')
  })
  await jobs.limit(verb, { concurrency: 0 })
  await jobs.add(verb, 1, { id: 'long' })
  const schedule = { id: 'yearly', cron: '30 2 1 1 *', timezone: 'Europe/Berlin' }
  t.like(await jobs.add(verb, 1, schedule), { added: true })
  t.like(await jobs.add(verb, 1, schedule), { added: false, reason: 'exists' })
  // The runner has answered this cancel, so it has had a turn in which it could have ignored the pause.
  t.false(await jobs.cancel(verb, 'nothing'))
  const { runner, verbs } = await jobs.status()
  t.is(runner, 'runner')
  t.like(
    verbs.find((each) => each.verb === verb),
    { due: 1, running: 0, limits: { concurrency: 0 }, schedules: [schedule] },
  )
  await jobs.limit(verb, {})
  await until(() => signals.length > 0, 'the job runs')
  t.like(await jobs.get(verb, 'long'), { state: 'running', attempt: 1 })
  t.deepEqual([await jobs.cancel(verb, 'long'), await jobs.cancel(verb, 'yearly')], [true, true])
  await until(() => signals[0].aborted, 'the signal of the job')
  t.is(await jobs.get(verb, 'long'), undefined)
}

async function counts(t, { worker }, { store }, key) {
  const hoursLeft = async () => Math.round((await worker.store.get(key)).expiresIn / HOUR)
  t.false(await store.touch(key, { ttl: HOUR }))
  t.like(await store.increment(key, 5, { ttl: HOUR }), { value: 5 })
  const sums = await Promise.all([store, worker.store, store].map((each) => each.increment(key)))
  t.deepEqual(sums.map(({ value }) => value).sort(), [6, 7, 8])
  t.is(await hoursLeft(), 1)
  t.true(await store.touch(key, { ttl: 2 * HOUR }))
  t.is(await hoursLeft(), 2)
}

async function waitsForGroup(t, { worker }, user, group) {
  const publish = (value) => user.publish(group, value, { until: { group } })
  const heard = []
  await worker.subscribe(group, (value, { repeated }) => void heard.push([value, repeated]), { group })
  // A member learns of the verb and of the group from the same card.
  worker.handle(group, () => {})
  await user.call(group, 1, PATIENT)
  t.like(await publish(BODY), { ok: true, acked: ['worker'] })
  await until(() => heard.length > 0, 'the message')
  t.deepEqual(heard, [[BODY, false]])
}

testRoles(RELEASE, 'jobs, counters and groups', [addsAndRetries, pausesAndCancels, counts, waitsForGroup])

bothWays(RELEASE)(
  'a running job and a schedule survive a change of the job runner',
  async (t, { versions }) => {
    const { worker, producer, runner, join } = await meshOf(t, (name) => versions[Number(name === 'next')])
    const [gate, attempts] = [signal(), []]
    worker.handle('work', (_, { attempt }) => attempts.push(attempt) && gate.promise)
    const schedule = { id: 'tick', cron: '* * * * * *' }
    await producer.jobs.add('tick', 'first', schedule)
    await producer.jobs.add('work', 1, { id: 'long' })
    await until(() => attempts.length > 0, 'the job runs')
    const { jobs } = await join('next', { jobs: true })
    await runner.close({ drain: HANGS_MS })
    gate.resolve('done')
    t.is(await jobs.result('work', 'long', WAIT), 'done')
    t.deepEqual(attempts, [1])
    t.like(await jobs.add('tick', 'first', schedule), { added: false, reason: 'exists' })
    t.like(await producer.jobs.add('tick', 'second', schedule), { added: true })
    const ticked = signal()
    worker.handle('tick', (body, { id }) => void (body === 'second' && ticked.resolve(id)))
    t.regex(await within(HANGS_MS, ticked.promise, 'the changed schedule'), /^tick@\d{4}-.*Z$/)
  },
)
