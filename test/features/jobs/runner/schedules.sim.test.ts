/** Schedules in the simulator (W9). */

import test from 'ava'
import { HOUR, scene } from './scene.ts'

const timesOf = (starts) => starts.map(({ id }) => id.replace(/^s@2030-|:00\.000Z$/g, ''))
const ALONE = { nodes: ['a'], store: true, jobs: true }

test('W9: a nightly cron job runs once a night in the week in which daylight saving time ends', async (t) => {
  const { jobs, starts, work, jumpTo } = await scene(t, ALONE)
  const startMs = Date.parse('2030-10-24T00:00Z') - Date.parse('2030-01-01T00:00Z')
  await jumpTo(startMs)
  work('a')
  await jobs.add('v', {}, { id: 's', cron: '30 2 * * *', timezone: 'Europe/Berlin' })
  for (let hour = 1; hour <= 7 * 24; hour++) await jumpTo(startMs + hour * HOUR, 300)
  const days = ['24T00', '25T00', '26T00', '27T00', '28T01', '29T01', '30T01']
  t.deepEqual(
    timesOf(starts),
    days.map((day) => `10-${day}:30`),
  )
})

test('W9: the missed times of a cron job coalesce into one run, and a long run does not overlap the next', async (t) => {
  const { sim, jobs, starts, work, jumpTo } = await scene(t, ALONE)
  work('a')
  await jobs.add('v', { ms: 5000 }, { id: 's', cron: '0 * * * *' })
  await jumpTo(5 * HOUR)
  await jumpTo(9 * HOUR)
  t.is(starts.length, 1)
  await sim.run(20_000)
  t.deepEqual(timesOf(starts), ['01-01T01:00', '01-01T06:00'])
  t.like(await jobs.get('v', 's'), { state: 'waiting', at: new Date('2030-01-01T10:00Z') })
})

test('W9: a cron run without attempts left is kept as the failed job ID@TIME, and the schedule continues', async (t) => {
  const { sim, jobs, starts, failures, work, jumpTo, keys } = await scene(t, ALONE)
  work('a')
  await jobs.add('v', { errors: 9 }, { id: 's', cron: '0 * * * *', attempts: 2, backoff: 100 })
  await jumpTo(HOUR)
  await jumpTo(2 * HOUR)
  const [one, two] = ['01', '02'].map((hour) => `s@2030-01-01T${hour}:00:00.000Z`)
  t.deepEqual(
    failures.map(({ id }) => id),
    [one, two],
  )
  t.true(await jobs.retry('v', one))
  await sim.run(1000)
  t.deepEqual(
    starts.map(({ id }) => id),
    [one, one, two, two, one, one],
  )
  for (const id of [one, two]) t.true(await jobs.cancel('v', id))
  t.like(await jobs.get('v', 's'), { state: 'waiting', attempt: 0, at: new Date('2030-01-01T03:00Z') })
  t.true(await jobs.cancel('v', 's'))
  t.deepEqual(await keys(), [])
})

test('W9: adding a changed cron job replaces the old one, whether that is waiting or running', async (t) => {
  const { sim, jobs, starts, work, jumpTo, keys } = await scene(t, ALONE)
  const add = async (n, cron) => {
    t.true((await jobs.add('v', { n, ms: 5000 }, { id: 's', cron })).added)
    await sim.run(500)
  }
  await add(1, '0 1 * * *')
  await add(2, '0 2 * * *')
  await jumpTo(2 * HOUR)
  // Its time is due, and only its body changes.
  await add(3, '0 2 * * *')
  work('a')
  await sim.runUntil(() => starts.length === 1)
  await add(4, '0 4 * * *')
  t.like(await jobs.get('v', 's'), { state: 'running', cron: '0 4 * * *' })
  await sim.run(6000)
  await jumpTo(4 * HOUR, 6000)
  t.deepEqual(
    starts.map(({ body }) => body.n),
    [3, 4],
  )
  t.deepEqual(timesOf(starts), ['01-01T02:00', '01-01T04:00'])
  t.deepEqual(
    (await keys()).map((key) => key.split('/')[0]),
    ['cron', 'id', 'later'],
  )
})

test("W9: a failing cron job's retry delay is capped at its next time, but is at least its backoff option", async (t) => {
  const { sim, jobs, starts, work } = await scene(t, ALONE)
  work('a')
  await jobs.add('v', { errors: 9 }, { id: 'often', cron: '*/2 * * * * *', backoff: 1000 })
  await jobs.add('v', { errors: 9 }, { id: 'slow', cron: '*/2 * * * * *', backoff: 5000 })
  await sim.run(14_000)
  const countOf = (name) => starts.filter(({ id }) => id.startsWith(name)).length
  t.deepEqual([countOf('often'), countOf('slow')], [8, 3])
})

for (const [during, body] of Object.entries({ waits: {}, runs: { ms: 3000 }, 'backs off': { errors: 1 } }))
  test(`W23: a cron job resumes when a wall clock that was a day ahead is corrected while the job ${during}`, async (t) => {
    const { sim, jobs, starts, work, jumpTo } = await scene(t, ALONE)
    work('a')
    await jobs.add('v', body, { id: 's', cron: '*/5 * * * * *' })
    await jumpTo(24 * HOUR, 7000)
    await jumpTo(0, 0)
    const before = starts.length
    await sim.run(10_000)
    t.true(starts.length > before)
    t.regex(starts[before].id, /^s@2030-01-01T00:00/)
    t.true(sim.trace.some((line) => /The schedule "s" of "v" waits for 2030-01-02/.test(line)))
  })

test('W23: a cron job added by a producer whose clock is a day ahead runs within about a minute', async (t) => {
  const { sim, jobs, starts, work } = await scene(t, { nodes: ['x', 'a'], store: ['a'], jobs: ['a'] })
  work('a')
  await jobs.result('v', (await jobs.add('v', {})).id)
  sim.skew('x', { wallAheadMs: 24 * HOUR })
  await jobs.add('v', {}, { id: 's', cron: '*/5 * * * * *' })
  await sim.runUntil(() => starts.length === 2, 66_000)
  t.regex(starts[1].id, /^s@2030-01-01/)
})

test('W23: a runner whose clock briefly jumps back neither reschedules nor runs a cron job', async (t) => {
  const { jobs, starts, work, jumpTo } = await scene(t, ALONE)
  work('a')
  await jobs.add('v', {}, { id: 's', cron: '0 * * * *' })
  await jumpTo(-48 * HOUR, 2000)
  await jumpTo(0, 2000)
  t.like(await jobs.get('v', 's'), { at: new Date('2030-01-01T01:00Z') })
  t.deepEqual(starts, [])
})

test('W23: a cron run rescheduled after a clock correction starts again at attempt 1', async (t) => {
  const { sim, jobs, starts, work, jumpTo } = await scene(t, ALONE)
  work('a')
  await jumpTo(24 * HOUR, 0)
  await jobs.add('v', { errors: 1 }, { id: 's', cron: '*/5 * * * * *' })
  await sim.runUntil(() => starts.length === 1, 6000)
  await sim.run(200)
  await jumpTo(0, 0)
  await sim.runUntil(() => starts.length === 2, 10_000)
  t.regex(starts[1].id, /^s@2030-01-01/)
  t.is(starts[1].attempt, 1)
})
