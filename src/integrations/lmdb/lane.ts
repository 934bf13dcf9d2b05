/**
 * The requests for one thread of the LMDB process. Only one batch is under way, and the others wait here.
 * So commits that wait together share a sync, and one whose time ends here is known not to have happened.
 */

import timers from 'node:timers'
import { ZmqnetError } from '../../errors.ts'
import { isFault } from './faults.ts'
import type { Answer, Fault } from './messages.ts'

/** Taken now, because a test of the user may fake them later. */
export const { setTimeout, clearTimeout, setImmediate } = timers

const BATCH_REQUESTS = 1000
const BATCH_BYTES = 4 * 2 ** 20
const MAX_WAITING = 200_000
const MAX_TIMER_MS = 2 ** 31 - 1

export interface EngineCommand<Request> {
  readonly request: Request
  readonly ms: number
  /** The size of what it writes. With 0 it changes nothing, so its outcome is never unknown. */
  readonly bytes: number
}

interface Pending<Request> {
  readonly request: Request
  readonly bytes: number
  isSettled: boolean
  readonly settle: (answer: Answer) => void
}

export class Lane<Request> {
  readonly #waiting = new Set<Pending<Request>>()
  #sent: readonly Pending<Request>[] = []
  readonly #whyLate: () => Fault

  constructor(whyLate: () => Fault) {
    this.#whyLate = whyLate
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get isBusy(): boolean {
    return this.#sent.length > 0
  }

  ask(order: EngineCommand<Request>): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const settle = (answer: Answer): void => {
        if (pending.isSettled) return
        pending.isSettled = true
        clearTimeout(timer)
        if (isFault(answer)) reject(new ZmqnetError(answer))
        else resolve(answer)
      }
      const pending = { request: order.request, bytes: order.bytes, isSettled: false, settle }
      const expire = (): void => {
        const mayCommit = !this.#waiting.delete(pending) && order.bytes > 0
        settle({ ...this.#whyLate(), outcome: mayCommit ? 'unknown' : 'not-sent' })
      }
      const timer = setTimeout(expire, Math.max(1, Math.min(Math.ceil(order.ms), MAX_TIMER_MS)))
      if (this.#waiting.size < MAX_WAITING) this.#waiting.add(pending)
      else {
        const message = `${MAX_WAITING} operations wait for the store already; start fewer at once`
        settle({ code: 'STORE_UNAVAILABLE', outcome: 'not-sent', message })
      }
    })
  }

  /** The next batch, which counts as sent from now on. */
  take(): readonly Request[] {
    const batch: Pending<Request>[] = []
    let bytes = 0
    for (const pending of this.#waiting) {
      if (batch.length === BATCH_REQUESTS || bytes >= BATCH_BYTES) break
      this.#waiting.delete(pending)
      batch.push(pending)
      bytes += pending.bytes
    }
    this.#sent = batch
    return batch.map(({ request }) => request)
  }

  answer(answers: readonly Answer[]): void {
    const sent = this.#sent
    this.#sent = []
    for (const [index, pending] of sent.entries()) {
      const answer = answers[index]
      if (answer !== undefined) pending.settle(answer)
      else if (!pending.isSettled) this.#waiting.add(pending)
    }
  }

  /** `mayHaveCommitted` concerns the batch that is under way. */
  failAll(fault: Fault, mayHaveCommitted: boolean): void {
    for (const { settle, bytes } of this.#sent)
      settle({ ...fault, outcome: mayHaveCommitted && bytes > 0 ? 'unknown' : 'rejected' })
    for (const { settle } of this.#waiting) settle({ ...fault, outcome: 'not-sent' })
    this.#sent = []
    this.#waiting.clear()
  }
}
