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

test('L10: StallAllowance extends a wait for three event loop stalls, but not for further ones', (t) => {
  t.deepEqual(excuse(1000, 1000, 1000, 1000, 1000), [1000, 1000, 1000, 0, 0])
})

test('L10: StallAllowance replaces the shortest of its three stalls with a later, longer one', (t) => {
  t.deepEqual(excuse(200, 100, 300, 60_000), [200, 100, 300, 59_900])
})

test('L10: a long stall uses up only one of the three stalls that StallAllowance allows', (t) => {
  t.deepEqual(excuse(60_000, 1000, 1000, 1000), [60_000, 1000, 1000, 0])
})

test('waitForPeer ends exactly at its timeout if the event loop never stalls', (t) => {
  for (const ms of [0, 30, 420]) t.is(timeWait(ms, []), ms)
})

test('L10: waitForPeer ends only three event loop turns late if every turn takes 1 s', (t) => {
  t.is(timeWait(5000, Array(100).fill(1000)), 8000)
})

test('L10: waitForPeer extends its timeout if the process pauses during the last timer step', (t) => {
  t.is(timeWait(100, [50, 60_000]), 60_100)
})

test('canceling waitForPeer midway leaves no timer behind', (t) => {
  const clock = new SteppedClock()
  const cancel = waitForPeer(clock, 400, () => t.fail())
  clock.step()
  cancel()
  t.false(clock.isSet)
})
