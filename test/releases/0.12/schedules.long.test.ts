/** A schedule that release 0.12 or today has postponed goes on in the other. */

import { mock } from 'node:test'
import { temporaryFolder, until } from '../../support/mesh.ts'
import { start } from '../shared/data.ts'
import { bothWays } from '../shared/mesh.ts'
import { eventually, WAIT } from '../shared/roles.ts'
import { RELEASE } from './release.ts'

const SCHEDULE = { id: 'report', cron: '* * * * * *', timezone: 'Europe/Kyiv' }

/** Makes this process a Node.js that does not know the schedule's time zone. Returns the mock. */
function forgetTimezone() {
  const Known = Intl.DateTimeFormat
  return mock.method(Intl, 'DateTimeFormat', (locale, options) => {
    if (options?.timeZone === SCHEDULE.timezone) throw new RangeError('Invalid time zone specified')
    return new Known(locale, options)
  }).mock
}

bothWays(RELEASE)(
  'a schedule postponed for an unknown time zone catches up in the other version',
  async (t, { versions }) => {
    const options = { store: { dir: temporaryFolder(t) }, jobs: true, log: false }
    const writer = await start(t, versions[0], options)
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
    const reader = await start(t, versions[1], options)
    const runs = []
    reader.handle('report', (body, { id }) => void runs.push({ body, at: Date.parse(id.split('@')[1]) }))
    await until(() => runs.length >= 2, 'two runs of the schedule')
    t.is(runs[0].body, 'daily')
    t.true(runs[0].at <= closedAt + 1000)
    t.true(runs[1].at > runs[0].at)
  },
)
