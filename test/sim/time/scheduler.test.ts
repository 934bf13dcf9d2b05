/** Virtual time: order, ties, cancelling. */

import test from 'ava'
import fc from 'fast-check'
import { Scheduler } from '../../../src/sim/time/scheduler.ts'

test('Scheduler runs events in time order, and in insertion order for equal times', (t) => {
  const order = (list: readonly number[]): void => {
    const scheduler = new Scheduler()
    const seen: { readonly atMs: number; readonly index: number }[] = []
    list.forEach((atMs, index) => {
      scheduler.at(atMs, () => {
        t.is(scheduler.nowMs, atMs)
        seen.push({ atMs, index })
      })
    })
    while (scheduler.step(1000));
    const sorted = seen.toSorted((a, b) => a.atMs - b.atMs || a.index - b.index)
    t.is(seen.length, list.length)
    t.deepEqual(seen, sorted)
  }
  fc.assert(fc.property(fc.array(fc.nat(20), { maxLength: 60 }), order), { seed: 1 })
})

test('a canceled event never runs, and the others keep their order', (t) => {
  const run = (list: readonly { readonly atMs: number; readonly cancelled: boolean }[]): void => {
    const scheduler = new Scheduler()
    const seen: number[] = []
    const events = list.map(({ atMs }, index) => scheduler.at(atMs, () => seen.push(index)))
    list.forEach(({ cancelled }, index) => {
      const event = events[index]
      if (cancelled && event !== undefined) scheduler.cancel(event)
    })
    while (scheduler.step(1000));
    const kept = list.flatMap(({ atMs, cancelled }, index) => (cancelled ? [] : [{ atMs, index }]))
    const expected = kept.toSorted((a, b) => a.atMs - b.atMs || a.index - b.index).map(({ index }) => index)
    t.deepEqual(seen, expected)
  }
  const item = fc.record({ atMs: fc.nat(20), cancelled: fc.boolean() })
  fc.assert(fc.property(fc.array(item, { maxLength: 60 }), run), { seed: 2 })
})

test('soon() runs a callback in the same millisecond, after the events that are already due', (t) => {
  const scheduler = new Scheduler()
  const seen: string[] = []
  scheduler.at(5, () => {
    scheduler.soon(() => seen.push(`soon ${scheduler.nowMs}`))
    seen.push('first')
  })
  scheduler.at(5, () => seen.push('second'))
  scheduler.at(6, () => seen.push('later'))
  while (scheduler.step(10));
  t.deepEqual(seen, ['first', 'second', 'soon 5', 'later'])
})

test('step() runs no event beyond its limit, and advance() throws if it would skip an event', (t) => {
  const scheduler = new Scheduler()
  scheduler.at(50, () => {})
  t.false(scheduler.step(49))
  t.is(scheduler.nowMs, 0)
  scheduler.advance(49)
  t.is(scheduler.nowMs, 49)
  t.throws(() => scheduler.advance(51), { message: /no event is due before/ })
})

test('Scheduler throws on an endless loop within one virtual millisecond, instead of hanging', (t) => {
  const scheduler = new Scheduler()
  const again = (): void => scheduler.soon(again)
  again()
  t.throws(
    () => {
      while (scheduler.step(10));
    },
    { message: /time stands still at 0 ms/ },
  )
})
