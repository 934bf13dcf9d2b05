/**
 * Waiting for a condition or a promise, within a time.
 */

import test from 'ava'
import { REAL_TIME, until, withTimeout } from '../../../src/node/async/waiting.ts'

/** Each pause passes at once. */
function instantClock() {
  const clock = {
    now: 0,
    async pause(ms: number): Promise<void> {
      clock.now += ms
    },
  }
  return clock
}

/** The test fires them. */
function manualTimers() {
  const pending = new Map<() => void, number>()
  const after = (ms: number, task: () => void) => {
    pending.set(task, ms)
    return () => void pending.delete(task)
  }
  return { pending, after }
}

test('until with withinMs: 0 checks its condition without pausing', async (t) => {
  const clock = instantClock()
  t.true(await until(clock, () => true, { withinMs: 0 }))
  t.false(await until(clock, () => false, { withinMs: 0 }))
  t.is(clock.now, 0)
})

test('until resolves with true at the first check at which the condition holds', async (t) => {
  const clock = instantClock()
  t.true(await until(clock, () => clock.now > 25, { withinMs: 1000, everyMs: 10 }))
  t.is(clock.now, 30)
})

test('until checks its condition one last time at the timeout', async (t) => {
  for (const [holdsAt, result] of [
    [20, true],
    [21, false],
  ] as const) {
    const clock = instantClock()
    t.is(await until(clock, () => clock.now >= holdsAt, { withinMs: 20 }), result)
    t.is(clock.now, 20)
  }
})

test('aborting the signal makes until resolve with false, without checking the condition again', async (t) => {
  const stop = new AbortController()
  let checks = 0
  const limits = { withinMs: Number.POSITIVE_INFINITY, everyMs: 3_600_000, signal: stop.signal }
  const result = until(REAL_TIME, () => ++checks > 1, limits)
  stop.abort()
  t.false(await result)
  t.is(checks, 1)
})

test('withTimeout passes on the result or the error of the work, and cancels its timer', async (t) => {
  const timers = manualTimers()
  const error = new Error('failed')
  t.is(await withTimeout(timers, Promise.resolve(7), 100), 7)
  await t.throwsAsync(withTimeout(timers, Promise.reject(error), 100), { is: error })
  t.is(await withTimeout(timers, undefined, 100), undefined)
  t.is(timers.pending.size, 0)
})

test('withTimeout resolves with undefined at its timeout, and handles a later rejection', async (t) => {
  const timers = manualTimers()
  let fail = (_: Error): void => {}
  const work = new Promise((_, reject) => {
    fail = reject
  })
  const result = withTimeout(timers, work, 100)
  t.deepEqual([...timers.pending.values()], [100])
  for (const fire of timers.pending.keys()) fire()
  t.is(await result, undefined)
  fail(new Error('too late'))
})

test('withTimeout with real timers and a negative timeout resolves with undefined', async (t) => {
  t.is(await withTimeout(REAL_TIME, new Promise(() => {}), -5), undefined)
})
