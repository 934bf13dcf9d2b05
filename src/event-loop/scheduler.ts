/**
 * Shares the event loop between the program and all backlogs of the process: unread sockets, queued calls,
 * subscriptions and streams.
 *
 * A backlog runs for one slice at a time, and the one that has had the least of its share goes next
 * (start-time fair queueing: Goyal, Vin, Cheng, SIGCOMM 1996). The longer the program takes in a turn, the
 * more slices follow. Otherwise a program that computes in long turns would leave them almost no time.
 */

import { type Lane, SLICE_MS } from '../base/clock.ts'
import { DeadlineQueue, type Timed, TimerTask } from '../base/deadlines.ts'
import { nextTick, performance, setImmediate } from './real-timers.ts'
import { TurnBudget } from './turn-budget.ts'

/** Data has backpressure, but calls expire. A lane's share does not depend on its number of backlogs. */
const WEIGHTS: Readonly<Record<Lane, number>> = { reading: 4, calls: 4, data: 1 }

export interface EventLoop {
  now(): number
  /** Calls `task` in the next turn, after timers and I/O. */
  inNextTurn(task: () => void): void
  /** Calls `task` in this turn, when no microtask is left. */
  afterMicrotasks(task: () => void): void
}

/** Orders its items by the time that they have had, which is their `dueAt`. An idle one saves none up. */
class FairQueue<Item extends Timed> {
  readonly #waiting = new DeadlineQueue<Item>()
  #virtualMs = 0

  get isEmpty(): boolean {
    return this.#waiting.size === 0
  }

  add(item: Item): void {
    if (!this.#waiting.has(item)) this.#waiting.set(item, Math.max(this.#virtualMs, item.dueAt))
  }

  take(): Item | undefined {
    const item = this.#waiting.due(Number.POSITIVE_INFINITY)
    this.#virtualMs = item?.dueAt ?? this.#virtualMs
    return item
  }

  remove(item: Item): void {
    this.#waiting.remove(item)
  }

  /** Charges the item that was taken last. */
  charge(item: Item, ms: number): void {
    if (this.#waiting.has(item)) this.#waiting.set(item, this.#virtualMs + ms)
    else item.dueAt = this.#virtualMs + ms
  }
}

interface LaneQueue extends Timed {
  readonly weight: number
  readonly backlogs: FairQueue<TimerTask>
}

export class Scheduler {
  /** Since when a socket has waited for a slice without a break. */
  unreadSince: number | undefined
  readonly #loop: EventLoop
  readonly #lanes = new Map<Lane, LaneQueue>()
  readonly #waiting = new FairQueue<LaneQueue>()
  #slice: { readonly lane: LaneQueue; readonly task: TimerTask; readonly startedAt: number } | undefined
  readonly #budget = new TurnBudget()
  #isTurnScheduled = false

  constructor(loop: EventLoop) {
    this.#loop = loop
  }

  /** True while a backlog waits or runs. */
  get isBehind(): boolean {
    return this.#slice !== undefined || !this.#waiting.isEmpty
  }

  /** Returns a function that asks for one more run of `slice`, which must end after about SLICE_MS. */
  backlog(name: Lane, slice: () => void): () => void {
    const lane = this.#lanes.get(name) ?? {
      weight: WEIGHTS[name],
      dueAt: 0,
      dueIndex: -1,
      backlogs: new FairQueue(),
    }
    this.#lanes.set(name, lane)
    const task = new TimerTask(slice)
    return () => {
      // Beside long turns, what is left of the budget saves the wait for the program's next one.
      const leftMs = this.#budget.leftMs + (name === 'reading' ? this.#budget.overdraftMs : 0)
      if (!this.isBehind && leftMs > SLICE_MS) this.#loop.afterMicrotasks(this.#continue)
      if (name === 'reading') this.unreadSince ??= this.#loop.now()
      lane.backlogs.add(task)
      this.#waiting.add(lane)
      if (this.#isTurnScheduled) return
      this.#isTurnScheduled = true
      this.#budget.restart(this.#loop.now())
      this.#loop.inNextTurn(this.#beginTurn)
    }
  }

  /** Notes that a handler has returned a promise, or that this has settled. A relay only ends a stretch. */
  noteAsyncHandler(event: 'began' | 'ended' | 'relayed'): void {
    if (!this.#isTurnScheduled) return
    if (event === 'began') this.#budget.handlerBegan()
    else if (event === 'ended') this.#budget.handlerEnded(this.#loop.now())
    else this.#budget.endStretch(this.#loop.now())
  }

  /** Notes that a message was read. As the program's time, a flood would earn itself long turns. */
  noteRead(ms: number): void {
    if (this.#isTurnScheduled && this.#slice === undefined) this.#budget.endStretch(this.#loop.now(), ms)
  }

  readonly #beginTurn = (): void => {
    // A slice is still open only if a test had faked the ticks before zmqnet was loaded.
    this.#endSlice()
    this.#budget.begin(this.#loop.now())
    this.#isTurnScheduled = !this.#waiting.isEmpty || this.#budget.isLong
    if (this.#isTurnScheduled) this.#loop.inNextTurn(this.#beginTurn)
    this.#continue()
  }

  readonly #continue = (): void => {
    if (this.#slice !== undefined) return
    const lane = this.#takeLane()
    const task = lane?.backlogs.take()
    if (lane === undefined || task === undefined) return
    if (!lane.backlogs.isEmpty) this.#waiting.add(lane)
    const slice = { lane, task, startedAt: this.#loop.now() }
    this.#slice = slice
    // A slice includes its microtasks, in which async handlers compute.
    this.#loop.afterMicrotasks(() => {
      if (this.#slice !== slice) return
      this.#endSlice()
      this.#continue()
    })
    task.run()
  }

  #takeLane(): LaneQueue | undefined {
    // A slice may end a little early, and another would then double the turn.
    const spareMs = this.#budget.leftMs - SLICE_MS / 2
    if (spareMs > 0) return this.#waiting.take()
    const reading = this.#lanes.get('reading')
    if (reading === undefined || spareMs + this.#budget.overdraftMs <= 0) return undefined
    this.#waiting.remove(reading)
    return reading
  }

  #endSlice(): void {
    if (this.#slice === undefined) return
    const { lane, task, startedAt } = this.#slice
    this.#slice = undefined
    const now = this.#loop.now()
    this.#budget.sliceEnded(now, now - startedAt)
    if (lane.backlogs.isEmpty && lane === this.#lanes.get('reading')) this.unreadSince = undefined
    lane.backlogs.charge(task, now - startedAt)
    this.#waiting.charge(lane, (now - startedAt) / lane.weight)
  }
}

const SETTLED = Promise.resolve()

/** A tick that a microtask has queued runs after the last microtask. */
export function afterMicrotasks(task: () => void): void {
  void SETTLED.then(() => nextTick(task))
}

/** The nodes of a process share its event loop, and so one scheduler. */
export const scheduler: Scheduler = new Scheduler({
  now: () => performance.now(),
  inNextTurn: (task) => setImmediate(task),
  afterMicrotasks,
})
