/** The order, errors and dropped results of stored jobs, and postponed schedules, open whole. */

import { mock } from 'node:test'
import test from 'ava'
import { temporaryFolder, until } from '../support/mesh.ts'
import { loadRelease, today } from '../support/release.ts'
import { eventually, start, WAIT } from '../support/release-nodes.ts'
import { testWriters } from './writers.ts'

const IDS = Array.from({ length: 12 }, (_, index) => `page/${12 - index}`)

testWriters('job order', 'stored jobs keep their order, errors and resultDropped', async (t, release) => {
  const options = { store: { dir: temporaryFolder(t) }, jobs: true }
  const writer = await start(t, release, options)
  writer.handle('fail', () => Promise.reject(Object.assign(new RangeError('no stock'), { code: 'E_STOCK' })))
  writer.handle('large', () => Buffer.alloc(300_000))
  for (const verb of ['fail', 'large']) {
    await writer.jobs.add(verb, 1, { id: 'j', attempts: 1 })
    await writer.jobs.result(verb, 'j', WAIT).catch(() => {})
  }
  const { thrown } = await writer.jobs.get('fail', 'j', WAIT)
  t.like(thrown, { name: 'RangeError', code: 'E_STOCK' })
  await Promise.all(IDS.map((id) => writer.jobs.add('crawl', 0, { id })))
  await writer.close()

  const reader = await start(t, today, options)
  t.deepEqual((await reader.jobs.get('fail', 'j', WAIT)).thrown, thrown)
  t.like(await reader.jobs.get('large', 'j', WAIT), { state: 'done', resultDropped: true })
  const started = []
  reader.handle('crawl', (_body, { id }) => void started.push(id), { concurrency: 1 })
  await until(() => started.length === IDS.length, 'all jobs have started')
  t.deepEqual(started, IDS)
})

const SCHEDULE = { id: 'report', cron: '* * * * * *', timezone: 'Europe/Kyiv' }

/** Makes this process a Node.js that does not know the schedule's time zone. Returns the mock. */
function forgetTimezone() {
  const Known = Intl.DateTimeFormat
  return mock.method(Intl, 'DateTimeFormat', (locale, options) => {
    if (options?.timeZone === SCHEDULE.timezone) throw new RangeError('Invalid time zone specified')
    return new Known(locale, options)
  }).mock
}

// Serial, because it changes Intl.
testWriters(
  'postponements',
  'a schedule postponed for an unknown time zone catches up',
  async (t, release) => {
    const options = { store: { dir: temporaryFolder(t) }, jobs: true, log: false }
    const writer = await start(t, release, options)
    await writer.jobs.add('report', 'daily', SCHEDULE)
    const forgetting = forgetTimezone()
    t.teardown(() => forgetting.restore())
    writer.handle('report', () => {})
    const nextYear = async () =>
      (await writer.jobs.status(WAIT)).verbs[0]?.schedules[0]?.next.getUTCFullYear()
    await eventually(async () => (await nextYear()) > 9000)
    await writer.close()
    forgetting.restore()

    const closedAt = Date.now()
    const reader = await start(t, today, options)
    const runs = []
    reader.handle('report', (body, { id }) => void runs.push({ body, at: Date.parse(id.split('@')[1]) }))
    await until(() => runs.length >= 2, 'two runs of the schedule')
    t.is(runs[0].body, 'daily')
    t.true(runs[0].at <= closedAt + 1000)
    t.true(runs[1].at > runs[0].at)
  },
  test.serial,
)

test(
  'a job error and dropped results that were stored without their later details open',
  loadRelease('ea5ea5bb'),
  async (t, release) => {
    const options = { store: { dir: temporaryFolder(t) }, jobs: true }
    const thrown = { name: 'RangeError', code: 'E_STOCK', status: 409 }
    const handlers = {
      fail: () => Promise.reject(Object.assign(new RangeError('no stock'), thrown)),
      large: () => Buffer.alloc(300_000),
      map: () => new Map(),
    }
    const writer = await start(t, release, options)
    for (const [verb, handler] of Object.entries(handlers)) {
      writer.handle(verb, handler)
      await writer.jobs.add(verb, 1, { id: 'j', attempts: 1 })
      await writer.jobs.result(verb, 'j', WAIT).catch(() => {})
    }
    await writer.close()
    const { jobs } = await start(t, today, options)
    t.like(await t.throwsAsync(jobs.result('fail', 'j', WAIT)), {
      code: 'HANDLER_FAILED',
      remoteCode: 'E_STOCK',
      remote: { message: 'no stock', ...thrown },
    })
    for (const verb of ['large', 'map']) {
      t.like(await jobs.get(verb, 'j', WAIT), { state: 'done', attempt: 1, result: undefined })
      t.is(await jobs.result(verb, 'j', WAIT), undefined)
    }
  },
)
