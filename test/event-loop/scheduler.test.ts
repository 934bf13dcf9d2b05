/** How the scheduler shares out the turns of an event loop that the test runs by hand. */

import test from 'ava'
import { SLICE_MS } from '../../src/base/clock.ts'
import { Scheduler } from '../../src/event-loop/scheduler.ts'
import { TURN } from '../../src/event-loop/turn-budget.ts'

class Loop {
  time = 0
  readonly spent = {}
  readonly #next = []
  readonly #ticks = []
  readonly #handlers = []
  readonly scheduler = new Scheduler({
    now: () => this.time,
    inNextTurn: (task) => this.#next.push(task),
    afterMicrotasks: (task) => this.#ticks.push(task),
  })

  /** A backlog of `slices` slices, whose time is counted under `name`. */
  flood(lane, name = lane, { sliceMs = SLICE_MS, slices = Number.POSITIVE_INFINITY } = {}) {
    let left = slices
    const ask = this.scheduler.backlog(lane, () => {
      this.time += sliceMs
      this.spent[name] = (this.spent[name] ?? 0) + sliceMs
      left -= 1
      if (left > 0) ask()
    })
    ask()
  }

  /**
   * An endless backlog of async handlers, which compute for `firstMs`, and then for each of `steps` in a turn
   * of its own.
   */
  floodAsync(firstMs, steps) {
    const ask = this.scheduler.backlog('calls', () => {
      for (let ms = 0; ms < SLICE_MS; ms += firstMs) {
        this.time += firstMs
        this.scheduler.noteAsyncHandler('began')
        this.#handlers.push([...steps])
      }
      ask()
    })
    ask()
  }

  /** The longest of `count` turns in which the program takes `programMs`. */
  longestTurn(programMs, count) {
    const lengths = Array.from({ length: count }, () => {
      const startedAt = this.time
      this.turn(programMs)
      return this.time - startedAt
    })
    return Math.max(...lengths)
  }

  /** Runs turns in which the program takes `programMs`. Returns how long the slices of the last one took. */
  turn(programMs, count = 1) {
    let startedAt = 0
    for (let left = count; left > 0; left -= 1) {
      this.time += programMs
      for (const steps of this.#handlers.splice(0)) {
        this.time += steps.shift()
        if (steps.length > 0) this.#handlers.push(steps)
        else this.scheduler.noteAsyncHandler('ended')
      }
      startedAt = this.time
      for (const task of this.#next.splice(0)) task()
      this.runTicks()
    }
    return this.time - startedAt
  }

  runTicks() {
    while (this.#ticks.length > 0) this.#ticks.shift()()
  }

  get isAwake() {
    return this.#next.length > 0
  }
}

test("Scheduler gives a backlog time in proportion to the program's share of the turn, within limits", (t) => {
  const times = [0, 9, 15, 100, 60_000].map((ms) => {
    const loop = new Loop()
    loop.flood('calls')
    return loop.turn(ms, 10)
  })
  t.deepEqual(times, [SLICE_MS, SLICE_MS, 45, 300, TURN.maxMs])
})

test('slow start doubles the time budget in each long event loop turn, even with short turns in between', (t) => {
  const loop = new Loop()
  loop.flood('calls')
  const times = Array.from({ length: 9 }, () => loop.turn(0, 3) && loop.turn(250))
  t.deepEqual(times, [5, 10, 20, 40, 80, 160, 320, 500, 500])
})

test('during long event loop turns, a new backlog immediately uses the remaining time budget', (t) => {
  const loop = new Loop()
  loop.flood('calls', 'first', { slices: 100 })
  loop.turn(250, 10)
  t.false(loop.scheduler.isBehind)
  loop.flood('calls', 'second', { slices: 10 })
  loop.runTicks()
  t.is(loop.spent.second, 10 * SLICE_MS)
  loop.turn(0)
  t.false(loop.isAwake)
})

test("one 3 s block among turns of 250 ms halves the Scheduler's time budget for just one turn", (t) => {
  const loop = new Loop()
  loop.flood('calls')
  t.deepEqual([loop.turn(250, 10), loop.turn(3000), loop.turn(250)], [500, 250, 500])
})

test("the Scheduler's slow start restarts after one second without a long event loop turn", (t) => {
  const loop = new Loop()
  loop.flood('calls')
  t.is(loop.turn(250, 10), TURN.maxMs)
  loop.turn(0, 201)
  t.is(loop.turn(250), SLICE_MS)
})

test('during long event loop turns, async handlers get the full time budget, however often they await', (t) => {
  for (const steps of [[0], [0.1], [0, 0, 0.1]]) {
    const loop = new Loop()
    loop.floodAsync(1, steps)
    t.is(loop.turn(250, 30), TURN.maxMs, `${steps}`)
  }
})

test('CPU time of handlers after their last await does not raise the time budget, even after a stall', (t) => {
  for (const steps of [[1], [8], [0, 0, 0, 8]]) {
    const loop = new Loop()
    loop.floodAsync(1, steps)
    const withOneSlice = SLICE_MS * (1 + steps.at(-1))
    t.is(loop.longestTurn(0, 100), withOneSlice, `${steps}`)
    loop.turn(1000)
    t.is(loop.longestTurn(0, 100), withOneSlice, `${steps}, after a stall`)
  }
})

test('when async handlers themselves cause long event loop turns, Scheduler at most doubles their length', (t) => {
  for (const steps of [[100], [10, 0], [0, 0, 10, 0]]) {
    const loop = new Loop()
    loop.floodAsync(1, steps)
    const withOneSlice = SLICE_MS * (1 + Math.max(...steps))
    t.true(loop.longestTurn(0, 200) <= 2 * withOneSlice, `${steps}: ${loop.longestTurn(0, 200)} ms`)
  }
})

test('without long event loop turns, any number of backlogs delays timers by only one time slice', (t) => {
  const loop = new Loop()
  for (const lane of ['reading', 'calls', ...Array(100).fill('data')]) loop.flood(lane)
  for (let count = 0; count < 200; count += 1) t.is(loop.turn(0), SLICE_MS)
})

test('time spent on socket reads outside a time slice does not raise the time budget', (t) => {
  const loop = new Loop()
  loop.flood('calls')
  for (let count = 0; count < 10; count += 1) {
    loop.time += 80
    loop.scheduler.noteRead(80)
    t.is(loop.turn(0), SLICE_MS)
  }
})

test('Scheduler shares time among its lanes by weight, however many backlogs each lane has', (t) => {
  const loop = new Loop()
  for (const lane of ['reading', 'calls', ...Array(150).fill('data')]) loop.flood(lane)
  loop.turn(0, 900)
  t.deepEqual(loop.spent, { reading: 2000, calls: 2000, data: 500 })
})

test('backlogs in one Scheduler lane get equal time, not an equal number of slices', (t) => {
  const loop = new Loop()
  loop.flood('data', 'quick')
  loop.flood('data', 'slow', { sliceMs: 100 })
  loop.turn(0, 210)
  t.deepEqual(loop.spent, { quick: 1000, slow: 1000 })
})

test('a new backlog gets no credit for earlier idle time, and waits for at most one time slice', (t) => {
  const loop = new Loop()
  loop.flood('data', 'old')
  loop.turn(0, 1000)
  loop.flood('data', 'new')
  loop.turn(0, 2)
  t.true(loop.spent.new > 0)
  loop.turn(0, 98)
  t.true(Math.abs(loop.spent.new - 250) <= SLICE_MS, `${loop.spent.new} of 500 ms`)
})

test('once all backlogs are done, Scheduler.isBehind is false and no further turn is scheduled', (t) => {
  const loop = new Loop()
  loop.flood('calls', 'calls', { slices: 3 })
  t.true(loop.scheduler.isBehind)
  loop.turn(0, 4)
  t.deepEqual([loop.spent.calls, loop.scheduler.isBehind, loop.isAwake], [3 * SLICE_MS, false, false])
})

test('Scheduler still runs one slice per turn if afterMicrotasks callbacks never run', (t) => {
  const turns = []
  const scheduler = new Scheduler({
    now: () => 0,
    inNextTurn: (task) => turns.push(task),
    afterMicrotasks() {},
  })
  let slices = 0
  const ask = scheduler.backlog('calls', () => ++slices < 3 && ask())
  ask()
  while (turns.length > 0) turns.shift()()
  t.is(slices, 3)
})

test('the reading lane immediately gets a quarter of a long turn, while the calls lane is in slow start', (t) => {
  const loop = new Loop()
  loop.flood('calls')
  loop.flood('reading', 'reading', { slices: 25 })
  loop.turn(400)
  t.deepEqual([loop.spent, loop.scheduler.unreadSince], [{ calls: 5, reading: 95 }, 0])
  loop.turn(400)
  t.is(loop.scheduler.unreadSince, undefined)
})
