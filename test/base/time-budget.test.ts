/** The arithmetic of the time of an operation. test/features/parties/deadlines.long.sim.test.ts has its effects. */

import test from 'ava'
import { TimeBudget } from '../../src/base/time-budget.ts'

test('a fixed TimeBudget expires at its deadline, regardless of waits and renew()', (t) => {
  const time = new TimeBudget(1000)
  time.beginWait(100)
  time.endWait(600)
  time.renew(900)
  t.deepEqual([time.leftMs(900), time.isOver(999), time.isOver(1000)], [100, false, true])
})

test('waits for a receiver extend the deadline of a TimeBudget, in total by at most the allowed wait', (t) => {
  const time = new TimeBudget(1000)
  time.allowWait(500, 9000)
  time.beginWait(0)
  time.beginWait(200)
  t.is(time.waitEndsAt, 500)
  time.endWait(300)
  t.like(time, { deadlineAt: 1300, waitEndsAt: 0 })
  time.endWait(900, 400)
  t.like(time, { deadlineAt: 1500, waitLeftMs: 0 })
})

test('a wait for a receiver never extends a TimeBudget beyond its hard limit', (t) => {
  const time = new TimeBudget(1000)
  time.allowWait(5000, 1200)
  time.beginWait(0)
  t.is(time.waitEndsAt, 1200)
  time.endWait(700)
  t.is(time.deadlineAt, 1200)
})

test('TimeBudget.renew restarts the full duration, keeps the allowed wait, and never shortens the deadline', (t) => {
  const time = new TimeBudget(1000, 1000)
  time.allowWait(500, 1500)
  time.renew(800)
  time.renew(300)
  time.renew(Number.NEGATIVE_INFINITY)
  t.like(time, { deadlineAt: 1800, limitAt: 2300, waitLeftMs: 500 })
})
