/** The times of schedules, as croner gives them with our options. */

import test from 'ava'
import { nextOf } from '../../../src/features/jobs/cron.ts'

/** The next times in Berlin, in UTC and without the year. */
function times(cron, from, count) {
  let at = Date.parse(`2030-${from}Z`)
  return Array.from({ length: count }, () => {
    at = nextOf('add', { cron, timezone: 'Europe/Berlin' }, at)
    return new Date(at).toISOString().slice(5, 19).replace(/:00$/, '')
  })
}

test('across a DST change, a fixed cron time fires once and a cron interval follows real time', (t) => {
  t.deepEqual(times('30 2 * * *', '10-26T12:00', 2), ['10-27T00:30', '10-28T01:30'])
  t.deepEqual(times('30 2 * * *', '10-27T01:10', 1), ['10-28T01:30'], 'also from the repeated hour')
  t.deepEqual(times('30 2,14 * * *', '10-26T22:00', 2), ['10-27T00:30', '10-27T13:30'])
  t.deepEqual(times('30 2 * * *', '03-30T12:00', 2), ['03-31T01:00', '04-01T00:30'])
  t.deepEqual(times('0 2,3 * * *', '03-30T12:00', 2), ['03-31T01:00', '04-01T00:00'])
  t.deepEqual(times('0 * * * *', '10-26T23:30', 3), ['10-27T00:00', '10-27T01:00', '10-27T02:00'])
  t.deepEqual(times('*/20 * * * * *', '01-01T00:00', 2), ['01-01T00:00:20', '01-01T00:00:40'])
})

test('an invalid cron expression or time zone throws INVALID_ARGUMENT with a remedy', (t) => {
  const refused = (schedule, message) =>
    t.throws(() => nextOf('add', schedule, 0), { code: 'INVALID_ARGUMENT', message })
  for (const cron of ['', '* * * *', '0 0 0 * * * 2031', '61 * * * *', '2031-01-01T00:00:00', 5])
    refused({ cron }, /five or six fields/)
  refused({ cron: '0 0 30 2 *' }, /never matches/)
  for (const timezone of ['', 'Mars/Olympus', null]) refused({ cron: '* * * * *', timezone }, /"timezone"/)
})
