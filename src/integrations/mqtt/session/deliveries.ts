/**
 * Records what each device has received per publisher and topic, so that an earlier session that arrives late
 * can be merged without duplicate or stale messages (Q9). Only sessions with a record here can be merged.
 */

import type { Message } from '../codec/message.ts'
import type { MqttSession, Pending } from './session.ts'

/** The sequence numbers that a device received on one topic from a publisher's latest incarnation. */
export interface Range extends Pick<Message, 'from' | 'incarnation' | 'topic'> {
  readonly first: number
  last: number
}

export class DeliveryHistory {
  readonly #maxRanges: number
  /** Ranges by session, oldest record first. */
  readonly #records = new Map<MqttSession, Map<string, Range>>()
  #size = 0

  constructor(maxRanges: number) {
    this.#maxRanges = maxRanges
  }

  /** Returns the session's ranges, or undefined if it has no record. */
  of(session: MqttSession): Iterable<Range> | undefined {
    return this.#records.get(session)?.values()
  }

  begin(session: MqttSession): void {
    this.forget(session)
    this.#records.set(session, new Map())
  }

  forget(session: MqttSession): void {
    this.#size -= this.#records.get(session)?.size ?? 0
    this.#records.delete(session)
  }

  note(
    session: MqttSession,
    { from, incarnation, topic, seq }: Omit<Range, 'first' | 'last'> & { seq: number },
  ) {
    const record = this.#records.get(session)
    if (record === undefined) return
    const key = `${from} ${topic}`
    const range = record.get(key)
    if (range?.incarnation === incarnation) range.last = Math.max(range.last, seq)
    else if (incarnation > (range?.incarnation ?? -1))
      record.set(key, { from, incarnation, topic, first: seq, last: seq })
    if (range !== undefined) return
    this.#size += 1
    if (this.#size <= this.#maxRanges) return
    for (const [oldest, { size }] of this.#records) if (size > 0) return this.forget(oldest)
  }

  /** Prepends the queue of an earlier session. Returns how many of its messages were dropped as stale. */
  merge(session: MqttSession, earlier: readonly Pending[]): number {
    const record = this.#records.get(session)
    const queued = new Set(session.pending().map(({ item }) => 'message' in item && idOf(item.message)))
    const kept: Pending[] = []
    let overtaken = 0
    for (const { item } of earlier) {
      if (!('message' in item) || item.isReceived === true) continue
      const { from, incarnation, topic, seq } = item.message
      const range = record?.get(`${from} ${topic}`)
      const isSame = range?.incarnation === incarnation
      if (queued.has(idOf(item.message))) continue
      if (isSame && seq >= range.first && seq <= range.last) continue
      const isOutdated = incarnation < (range?.incarnation ?? 0)
      if (record === undefined || isOutdated || (isSame && seq < range.first)) overtaken += 1
      else kept.push({ item, packetId: 0 })
    }
    session.putFirst(kept)
    return overtaken
  }
}

function idOf({ from, incarnation, seq, topic }: Message): string {
  return `${from} ${incarnation} ${seq} ${topic}`
}
