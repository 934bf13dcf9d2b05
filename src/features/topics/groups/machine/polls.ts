/**
 * The polls pending at the leader, and the leases of their workers (G7, G9). A poll is answered when entries
 * are assigned to it, or after 10 s. No I/O.
 */

import type { Reply } from '../messages.ts'
import type { GroupDispatcher, WorkerState } from './dispatcher.ts'
import type { Emit, RequestOf } from './events.ts'
import type { Flush } from './follower-replicator.ts'

/** A poll is answered after this long, even without a message. */
export const POLL_MS = 10_000
/** A worker that has not polled for this long is removed, even if its node is alive. */
const LEASE_MS = 45_000
/** Maximum time a reply waits for its write-ahead notice to reach another replica. */
const WRITE_AHEAD_MS = 500

export interface PollsContext {
  readonly dispatcher: GroupDispatcher
  readonly emit: Emit
  /** True if a delayed reply may still be sent with its entries. */
  mayDeal(now: number): boolean
  /** Returns the flush that must complete before the worker gets its entries, if any. */
  writeAhead(now: number, worker: WorkerState): Flush | undefined
}

export interface Lease {
  /** The incarnation of the worker's node. */
  readonly incarnation: number | undefined
  endsAt: number
  /** The pending poll, and the epoch for its reply. */
  poll?: { readonly request: RequestOf<'report'>; readonly epoch: number; readonly dueAt: number } | undefined
}

interface HeldReply {
  readonly request: RequestOf<'report'>
  readonly reply: Reply
  readonly flush: Flush
  readonly dueAt: number
}

export class PendingPolls {
  readonly leases = new Map<WorkerState, Lease>()
  readonly #context: PollsContext
  /** Replies that wait for their write-ahead, oldest first. */
  #held: HeldReply[] = []

  constructor(context: PollsContext) {
    this.#context = context
  }

  get dueAt(): number {
    return this.#held[0]?.dueAt ?? Number.POSITIVE_INFINITY
  }

  /** Restarts a worker's lease, after answering any earlier poll. */
  renew(now: number, worker: WorkerState, incarnation: number | undefined): void {
    this.answer(now, worker)
    this.leases.set(worker, { incarnation, endsAt: now + LEASE_MS, poll: undefined })
  }

  /** Holds a leased worker's poll. A new epoch, revoked entries or a `wake` answer it immediately. */
  park(
    now: number,
    worker: WorkerState,
    { request, epoch }: { request: RequestOf<'report'>; epoch: number },
  ): void {
    const { report } = request
    const lease = this.leases.get(worker) as Lease
    lease.poll = { request, epoch, dueAt: now + POLL_MS }
    if (epoch !== report.epoch || !worker.isTold || worker.woken >= report.number) this.answer(now, worker)
    else this.#context.dispatcher.setWaiting(worker, true)
  }

  /** Answers the worker's pending poll, if any. */
  answer(now: number, worker: WorkerState): void {
    const { dispatcher, emit, writeAhead } = this.#context
    const lease = this.leases.get(worker)
    if (lease?.poll === undefined) return
    const { request, epoch } = lease.poll
    const taken = worker.taken.size === 0 ? undefined : [...worker.taken]
    const reply = { epoch, order: dispatcher.order, items: worker.batch, taken, retries: true }
    Object.assign(worker, { batch: [], batchBytes: 0, isTold: true })
    lease.poll = undefined
    dispatcher.setWaiting(worker, false)
    const flush = reply.items.length > 0 ? writeAhead(now, worker) : undefined
    if (flush === undefined) emit({ kind: 'answer', request, answer: reply })
    else this.#held.push({ request, reply, flush, dueAt: now + WRITE_AHEAD_MS })
  }

  /** Sends the replies whose write-ahead has completed or timed out. */
  advance(now: number): void {
    if (this.#held.length === 0) return
    const { emit, mayDeal } = this.#context
    const isDue = ({ flush, dueAt }: HeldReply): boolean => flush.isDone || now >= dueAt
    for (const { request, reply } of this.#held.filter(isDue))
      emit({ kind: 'answer', request, answer: mayDeal(now) ? reply : undefined })
    this.#held = this.#held.filter((held) => !isDue(held))
  }

  /** Ends all polls without a reply, so that the workers retry at the next leader. */
  stop(): void {
    const waiting = [...this.leases.values()].flatMap(({ poll }) => poll ?? [])
    for (const { request } of [...waiting, ...this.#held.splice(0)])
      this.#context.emit({ kind: 'answer', request, answer: undefined })
    for (const lease of this.leases.values()) lease.poll = undefined
  }
}
