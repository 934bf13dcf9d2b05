/**
 * The join of virtual time and promises: everything that an event left behind is done before the next one
 * runs.
 */

import test from 'ava'
import { EventLoopBridge } from '../../../src/sim/time/event-loop-bridge.ts'
import { Scheduler } from '../../../src/sim/time/scheduler.ts'

/** Runs an event that does `leave`, then one that looks: was all of it done in between? */
async function isDoneBefore(leave: (done: () => void) => void): Promise<boolean> {
  const scheduler = new Scheduler()
  const turns = new EventLoopBridge(scheduler)
  let isDone = false
  let seen = false
  scheduler.at(1, () => {
    leave(() => {
      isDone = true
    })
  })
  scheduler.at(1, () => {
    seen = isDone
  })
  await turns.run({ limitMs: 2 })
  return seen
}

const after = async (rounds: number, done: () => void): Promise<void> => {
  for (let round = 0; round < rounds; round += 1) await null
  done()
}

test('the then() callbacks of a promise that an event resolves run before the next simulated event', async (t) => {
  let resolve = (): void => {}
  const gate = new Promise<void>((open) => {
    resolve = open
  })
  t.true(
    await isDoneBefore((done) => {
      void gate.then(done)
      resolve()
    }),
  )
})

test('an await that began before the run resumes before the next simulated event', async (t) => {
  let resolve = (): void => {}
  const gate = new Promise<void>((open) => {
    resolve = open
  })
  let finish = (): void => {}
  const waiter = (async () => {
    await gate
    finish()
  })()
  t.true(
    await isDoneBefore((done) => {
      finish = done
      resolve()
    }),
  )
  await waiter
})

test('a chain of 1,000 awaits finishes before the next simulated event', async (t) => {
  t.true(await isDoneBefore((done) => void after(1000, done)))
})

test('a then() callback on an already resolved promise runs before the next simulated event', async (t) => {
  const settled = Promise.resolve()
  t.true(
    await isDoneBefore((done) => {
      void settled.then(done)
    }),
  )
})

test('queueMicrotask and process.nextTick callbacks run before the next simulated event', async (t) => {
  t.true(await isDoneBefore((done) => queueMicrotask(done)))
  t.true(await isDoneBefore((done) => process.nextTick(done)))
})

test('simulated events that queue no microtasks share a turn of the real event loop', async (t) => {
  const scheduler = new Scheduler()
  const turns = new EventLoopBridge(scheduler)
  let count = 0
  for (let atMs = 1; atMs <= 1000; atMs += 1) {
    scheduler.at(atMs, () => {
      count += 1
    })
  }
  await turns.run({ limitMs: 1000 })
  t.is(count, 1000)
  t.true(turns.turns <= 3, `it took ${turns.turns} turns`)
})

test('EventLoopBridge.run() stops at the event that meets its condition, or at limitMs', async (t) => {
  const scheduler = new Scheduler()
  const turns = new EventLoopBridge(scheduler)
  let count = 0
  const tick = (): void => {
    count += 1
    scheduler.at(scheduler.nowMs + 10, tick)
  }
  scheduler.at(10, tick)
  t.true(await turns.run({ limitMs: 1000, condition: () => count === 3 }))
  t.is(scheduler.nowMs, 30)
  t.false(await turns.run({ limitMs: 50, condition: () => count === 99 }))
  t.is(scheduler.nowMs, 50)
})

test('EventLoopBridge.run() rejects with the error that an event throws', async (t) => {
  const scheduler = new Scheduler()
  const turns = new EventLoopBridge(scheduler)
  scheduler.at(1, () => {
    throw new Error('broken node')
  })
  await t.throwsAsync(turns.run({ limitMs: 10 }), { message: 'broken node' })
  t.false(turns.busy)
})

test('two concurrent EventLoopBridge runs each complete all of their events', async (t) => {
  const seen: string[] = []
  const start = (name: string, events: number): Promise<boolean> => {
    const scheduler = new Scheduler()
    for (let atMs = 1; atMs <= events; atMs += 1) {
      scheduler.at(atMs, () => {
        void after(3, () => seen.push(`${name} ${scheduler.nowMs}`))
      })
    }
    return new EventLoopBridge(scheduler).run({ limitMs: events })
  }
  await Promise.all([start('short', 3), start('long', 20)])
  t.deepEqual(
    seen.filter((line) => line.startsWith('long')),
    Array.from({ length: 20 }, (_, index) => `long ${index + 1}`),
  )
  t.is(seen.length, 23)
})
