/** coalesce, with a scheduler that the test runs by hand. */

import test from 'ava'
import { coalesce } from '../../../src/node/async/coalesce.ts'

test('coalesce merges many requests into one run, and schedules another for a request during the run', (t) => {
  const scheduled: (() => void)[] = []
  let runs = 0
  const request = coalesce(
    (run) => scheduled.push(run),
    () => {
      runs += 1
      if (runs === 1) request()
    },
  )
  request()
  request()
  t.deepEqual([runs, scheduled.length], [0, 1])
  scheduled.shift()?.()
  t.deepEqual([runs, scheduled.length], [1, 1])
  scheduled.shift()?.()
  t.deepEqual([runs, scheduled.length], [2, 0])
})
