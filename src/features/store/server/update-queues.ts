/**
 * Makes concurrent updates of one key take turns at a serving member (P9). Otherwise the process with the
 * lowest latency would always win. Correctness depends only on the commit's condition, so it is safe to lose
 * a queue or to end a turn early.
 */

import { Wakeup } from '../../../node/facades/async.ts'
import type { Host } from '../../../node/host.ts'
import { LONGEST_TURN_MS, TURN_WAIT_MS, type Turn } from '../protocol/messages.ts'

/** An empty queue is kept this long after contention, so that later updates queue instead of conflicting. */
const LINGER_MS = 1000
const MAX_QUEUES = 4096
const MAX_WAITERS = 1024

interface Waiter {
  readonly ms: number
  /** Wakes the pending request. */
  readonly answer: Wakeup
}

interface WaitQueue {
  /** Waiters by id. The first one has the turn. */
  readonly places: Map<string, Waiter>
  contestedAt: number
  /** Cancels the timer that ends the current turn or deletes the empty queue. */
  cancel(): void
}

export class UpdateQueues {
  readonly #clock: Pick<Host, 'after' | 'now'>
  readonly #queues = new Map<string, WaitQueue>()
  #runs = 0

  constructor(clock: Pick<Host, 'after' | 'now'>) {
    this.#clock = clock
  }

  /** Waits for the turn, and returns true if the update has it. Undefined if the update is not queued. */
  async take(key: string, { id, ms, waitMs, isRepeat }: Turn): Promise<boolean | undefined> {
    if (ms === 0) return void this.end(key, id)
    const queue = this.#queues.get(key) ?? (isRepeat ? this.#open(key) : undefined)
    if (queue === undefined) return undefined
    const { places } = queue
    if (!places.has(id) && places.size >= MAX_WAITERS) return undefined
    const waiter = places.get(id) ?? { ms, answer: new Wakeup() }
    const isFirst = places.size === 0
    places.set(id, waiter)
    if (isRepeat || !isFirst) queue.contestedAt = this.#clock.now
    if (isFirst) this.#advance(key, queue)
    if (firstOf(queue) !== id && waitMs > 0) {
      // This request replaces any earlier request of the same update.
      waiter.answer.wake()
      await waiter.answer.waitAtMost(this.#clock, waitMs)
    }
    return firstOf(queue) === id
  }

  /** Queues local work for a key, and runs it as one turn (P15). */
  async run(key: string, work: () => Promise<unknown>): Promise<void> {
    this.#runs += 1
    const turn = { id: `#${this.#runs}`, ms: LONGEST_TURN_MS, waitMs: TURN_WAIT_MS, isRepeat: false }
    if (!this.#queues.has(key)) this.#open(key)
    for (let waits = true; waits; ) waits = (await this.take(key, turn)) === false
    await work().finally(() => this.end(key, turn.id))
  }

  /** Called when an update has committed or given up. */
  end(key: string, id: string): void {
    const queue = this.#queues.get(key)
    if (queue === undefined) return
    const hadTurn = firstOf(queue) === id
    queue.places.get(id)?.answer.wake()
    queue.places.delete(id)
    if (hadTurn) this.#advance(key, queue)
  }

  #open(key: string): WaitQueue | undefined {
    if (this.#queues.size >= MAX_QUEUES) return undefined
    const queue = { places: new Map(), contestedAt: Number.NEGATIVE_INFINITY, cancel: () => {} }
    this.#queues.set(key, queue)
    return queue
  }

  #advance(key: string, queue: WaitQueue): void {
    const clock = this.#clock
    const [id, waiter] = queue.places.entries().next().value ?? []
    const lingerMs = queue.contestedAt + LINGER_MS - clock.now
    queue.cancel()
    if (id !== undefined && waiter !== undefined)
      queue.cancel = clock.after(waiter.ms, () => this.end(key, id))
    else if (lingerMs > 0) queue.cancel = clock.after(lingerMs, () => this.#queues.delete(key))
    else this.#queues.delete(key)
    waiter?.answer.wake()
  }
}

function firstOf({ places }: WaitQueue): string | undefined {
  return places.keys().next().value
}
