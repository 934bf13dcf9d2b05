/** Which stalls of a process extend its wait for a peer. */

import test from 'ava'
import { StallAllowance, waitForPeer } from '../../src/base/stall-allowance.ts'
import { SteppedClock } from '../support/stepped-clock.ts'

function excuse(...stallsMs: number[]): number[] {
  const allowance = new StallAllowance()
  return stallsMs.map((ms) => allowance.excuse(ms))
}

/** Returns when a wait ends whose first steps take these times. */
function timeWait(timeoutMs: number, stepsMs: number[]): number {
  const clock = new SteppedClock()
  let endedAt = Number.NaN
  waitForPeer(clock, timeoutMs, () => (endedAt = clock.now))
  while (clock.isSet) clock.step(stepsMs.shift())
  return endedAt
}

test('L10: three stalls are excused, and further ones count', (t) => {
  t.deepEqual(excuse(1000, 1000, 1000, 1000, 1000), [1000, 1000, 1000, 0, 0])
})

test('L10: a long pause after three short stalls is excused in place of the shortest', (t) => {
  t.deepEqual(excuse(200, 100, 300, 60_000), [200, 100, 300, 59_900])
})

test('L10: a long pause is only one of the three excused stalls', (t) => {
  t.deepEqual(excuse(60_000, 1000, 1000, 1000), [60_000, 1000, 1000, 0])
})

test('a wait without stalls ends at its timeout', (t) => {
  for (const ms of [0, 30, 420]) t.is(timeWait(ms, []), ms)
})

test('L10: a wait ends three turns later in a process whose every turn is long', (t) => {
  t.is(timeWait(5000, Array(100).fill(1000)), 8000)
})

test('L10: a wait goes on after a pause in its last step', (t) => {
  t.is(timeWait(100, [50, 60_000]), 60_100)
})

test('a wait that is canceled after some steps leaves no timer', (t) => {
  const clock = new SteppedClock()
  const cancel = waitForPeer(clock, 400, () => t.fail())
  clock.step()
  cancel()
  t.false(clock.isSet)
})
