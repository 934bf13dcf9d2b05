/**
 * The replies that a node holds for one caller. A reply waits until the connection has capacity. Once sent,
 * it is kept in case it gets lost, until the caller has settled the request or newer replies evict it.
 */

import { Quota, type QuotaLimits } from '../../base/quota.ts'
import type { Reject, Reply } from '../wire/messages.ts'
import { SequenceMap } from './sequence-map.ts'

export type Answer = Reply | Reject

export interface HeldReply {
  readonly answer: Answer
  /** When the caller stops waiting for the reply. */
  readonly deadlineAt: number
  readonly verb: string
}

export class ReplyCache {
  readonly #waiting: Quota
  readonly #kept: Quota
  readonly #nodeQuota: Quota
  /**
   * Unsent replies. Large ones are sent in chunks at the lowest priority, so each size class has its own
   * queue and neither blocks the other.
   */
  readonly #queues = { small: new Map<number, HeldReply>(), large: new Map<number, HeldReply>() }
  readonly #sent = new SequenceMap<HeldReply>()
  /** Requests below this number are settled at the caller. */
  #floor = 1

  /** `nodeQuota` counts the replies for all callers. */
  constructor(limits: QuotaLimits, nodeQuota: Quota) {
    this.#waiting = new Quota(limits)
    this.#kept = new Quota(limits)
    this.#nodeQuota = nodeQuota
  }

  get floor(): number {
    return this.#floor
  }

  /** True if the unsent replies have reached their limit, so no further handler should start. */
  get isFull(): boolean {
    return this.#waiting.isFull
  }

  get count(): number {
    return this.#waiting.items + this.#kept.items
  }

  /** True if the caller may still be waiting for a reply that was sent, and whose verb `counts`. */
  isAwaited(now: number, counts: (verb: string) => boolean): boolean {
    return this.#sent.first(({ deadlineAt, verb }) => deadlineAt > now && counts(verb)) !== undefined
  }

  isWaiting(sequence: number): boolean {
    return this.#queues.small.has(sequence) || this.#queues.large.has(sequence)
  }

  /** True if replies of the same size class are waiting and must be sent first. */
  isBehindOthers(answer: Answer): boolean {
    return this.#queueOf(answer).size > 0
  }

  /** Queues a reply until the connection has capacity. */
  wait(reply: HeldReply): void {
    this.#queueOf(reply.answer).set(reply.answer.sequence, reply)
    this.#waiting.add(bytesOf(reply.answer))
    this.#nodeQuota.add(bytesOf(reply.answer))
  }

  /** Sends waiting replies until `send` returns false. Drops those that the caller no longer awaits. */
  flush(now: number, send: (answer: Answer) => boolean): void {
    for (const queue of [this.#queues.small, this.#queues.large]) {
      for (const [sequence, reply] of queue) {
        const isWanted = sequence >= this.#floor && reply.deadlineAt > now
        if (isWanted && !send(reply.answer)) break
        this.#removeWaiting(reply)
        if (isWanted) this.keep(reply)
      }
    }
  }

  /** Caches a sent reply. If the cache is full, evicts the oldest, preferring the same size class. */
  keep(reply: HeldReply): void {
    const sizeBytes = bytesOf(reply.answer)
    const isLarge = this.#kept.isLarge(sizeBytes)
    while (!this.#kept.hasCapacity(sizeBytes)) {
      const isSameClass = ({ answer }: HeldReply): boolean => this.#kept.isLarge(bytesOf(answer)) === isLarge
      const oldest = this.#sent.first(isSameClass) ?? this.#sent.first()
      if (oldest === undefined) return
      this.take(oldest.answer.sequence)
    }
    this.#sent.set(reply.answer.sequence, reply)
    this.#kept.add(sizeBytes)
    this.#nodeQuota.add(sizeBytes)
  }

  /** Removes a kept reply and returns it. */
  take(sequence: number): HeldReply | undefined {
    const reply = this.#sent.take(sequence)
    if (reply === undefined) return undefined
    this.#kept.remove(bytesOf(reply.answer))
    this.#nodeQuota.remove(bytesOf(reply.answer))
    return reply
  }

  /** Queues all kept replies for resending, since they may have been lost with the previous connection. */
  sendAgain(): void {
    for (const { answer } of this.#sent.all()) this.wait(this.take(answer.sequence) as HeldReply)
  }

  raiseFloor(floor: number): void {
    if (floor <= this.#floor) return
    // The caller controls `floor`, so iterate over the smaller of the range and the cache.
    if (floor - this.#floor <= this.#sent.size)
      for (let each = this.#floor; each < floor; each += 1) this.take(each)
    else for (const { answer } of this.#sent.all()) if (answer.sequence < floor) this.take(answer.sequence)
    this.#floor = floor
  }

  drop(which: 'kept' | 'all'): void {
    for (const { answer } of this.#sent.all()) this.take(answer.sequence)
    if (which === 'kept') return
    for (const queue of [this.#queues.small, this.#queues.large])
      for (const reply of queue.values()) this.#removeWaiting(reply)
  }

  #removeWaiting({ answer }: HeldReply): void {
    this.#queueOf(answer).delete(answer.sequence)
    this.#waiting.remove(bytesOf(answer))
    this.#nodeQuota.remove(bytesOf(answer))
  }

  #queueOf(answer: Answer): Map<number, HeldReply> {
    return this.#waiting.isLarge(bytesOf(answer)) ? this.#queues.large : this.#queues.small
  }
}

export function bytesOf(answer: Answer): number {
  return answer.kind === 'reply'
    ? answer.body.bytes.length
    : answer.text.length + (answer.details?.length ?? 0)
}
