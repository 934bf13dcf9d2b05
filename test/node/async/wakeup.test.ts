/** Wakeup, with timers that the test runs by hand. */

import { getEventListeners } from 'node:events'
import test from 'ava'
import { Wakeup } from '../../../src/node/async/wakeup.ts'

function timersByHand() {
  const tasks = new Map<() => void, number>()
  const after = (ms: number, task: () => void) => {
    tasks.set(task, ms)
    return () => void tasks.delete(task)
  }
  const pass = (ms: number) => {
    for (const [task, dueMs] of tasks) if (dueMs <= ms) task()
  }
  return { tasks, after, pass }
}

test('Wakeup.wake() resolves all pending waits, and has no effect on a later wait', async (t) => {
  const wakeup = new Wakeup()
  const woken: string[] = []
  const first = ['a', 'b'].map((name) => wakeup.wait().then(() => woken.push(name)))
  wakeup.wake()
  wakeup.wake()
  t.false(wakeup.isAwaited)
  const later = wakeup.wait().then(() => woken.push('later'))
  await Promise.all(first)
  t.deepEqual(woken, ['a', 'b'])
  t.true(wakeup.isAwaited)
  wakeup.wake()
  await later
})

test('the timeout of one wait leaves the others waiting, and wake() cancels their timers', async (t) => {
  const [wakeup, timers] = [new Wakeup(), timersByHand()]
  const [short, long] = [wakeup.waitAtMost(timers, 10), wakeup.waitAtMost(timers, 20)]
  timers.pass(10)
  t.false(await short)
  t.true(wakeup.isAwaited)
  wakeup.wake()
  t.true(await long)
  t.deepEqual([timers.tasks.size, wakeup.isAwaited], [0, false])
})

test('Wakeup.waitAtMost returns false when its signal aborts, and leaves no timer or listener behind', async (t) => {
  const [wakeup, timers, stop] = [new Wakeup(), timersByHand(), new AbortController()]
  const woken = wakeup.waitAtMost(timers, 10, stop.signal)
  wakeup.wake()
  t.true(await woken)
  t.deepEqual(getEventListeners(stop.signal, 'abort'), [])
  const aborted = wakeup.waitAtMost(timers, 10, stop.signal)
  stop.abort()
  t.false(await aborted)
  t.false(await wakeup.waitAtMost(timers, 10, stop.signal))
  t.deepEqual([timers.tasks.size, wakeup.isAwaited], [0, false])
})
