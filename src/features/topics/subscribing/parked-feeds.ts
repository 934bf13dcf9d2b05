/**
 * Compresses the feeds of one publisher that have nothing queued (T25). Many subscriptions with a wildcard
 * beside many topics make millions of feeds, but those of one stream mostly have the same position. So a
 * stream stores each position once, with one bit for each subscription.
 */

import type { Feed, Subscription } from './subscription.ts'

/** The parked feeds of one stream that have the same position. */
export interface Cohort {
  readonly next: number
  readonly last: number
  readonly hasDropped: boolean
  /** The latest delivery to any of them. */
  takenAt: number
  members: bigint
}

export class ParkedFeeds {
  /** By topic. */
  readonly #cohorts = new Map<string, Cohort[]>()
  /** Includes all topics with a cohort that lacks messages. */
  readonly #lagging = new Set<string>()
  /** By bit number. A subscription keeps its bit until `release`. */
  readonly #slots: (Subscription | undefined)[] = []
  readonly #bits = new Map<Subscription, bigint>()
  /** The number of messages that the parked feeds lack, for the subscriptions that lack any. */
  readonly missing = new Map<Subscription, number>()

  get subscriptions(): Subscription[] {
    return [...this.#bits.keys()]
  }

  topics(which: 'all' | 'lagging'): Iterable<string> {
    return which === 'all' ? this.#cohorts.keys() : this.#lagging
  }

  cohortsOf(topic: string): readonly Cohort[] | undefined {
    return this.#cohorts.get(topic)
  }

  find(topic: string, subscription: Subscription): Cohort | undefined {
    const bit = this.#bits.get(subscription)
    return bit ? this.#cohorts.get(topic)?.find(({ members }) => members & bit) : undefined
  }

  toMask(subscriptions: readonly Subscription[]): bigint {
    return subscriptions.reduce((mask, each) => mask | (this.#bits.get(each) ?? 0n), 0n)
  }

  add({ subscription, reader, takenAt }: Feed): void {
    const { topic, next, last } = reader
    const members = this.#bits.get(subscription) ?? this.#assignBit(subscription)
    const cohort = { next, last, hasDropped: reader.hasDropped(last), takenAt, members }
    this.#merge(topic, cohort)
    this.#count(subscription, cohort, 1)
  }

  /** Notes a live message for which the feeds in `mask` have no room, without restoring each of them. */
  refuse(topic: string, seq: number, mask: bigint): void {
    for (const old of this.#cohorts.get(topic) ?? []) {
      const moved = { ...old, last: seq, hasDropped: true, members: old.members & mask }
      if (seq <= old.last || moved.members === 0n) continue
      for (const [each] of this.take(topic, (one) => (one === old ? mask : 0n))) this.#count(each, moved, 1)
      this.#merge(topic, moved)
    }
  }

  #merge(topic: string, added: Cohort): void {
    const { next, last, hasDropped } = added
    const cohorts = this.#cohorts.get(topic) ?? []
    const same = cohorts.find(
      (one) => one.next === next && one.last === last && one.hasDropped === hasDropped,
    )
    if (isLagging(added)) this.#lagging.add(topic)
    if (same === undefined) this.#cohorts.set(topic, cohorts.concat(added))
    else {
      same.takenAt = Math.max(same.takenAt, added.takenAt)
      same.members |= added.members
    }
  }

  /** Removes and returns the feeds of a topic whose bits `select` returns. */
  take(topic: string, select: (cohort: Cohort) => bigint): [Subscription, Cohort][] {
    const taken: [Subscription, Cohort][] = []
    const left = (this.#cohorts.get(topic) ?? []).filter((cohort) => {
      const selected = cohort.members & select(cohort)
      const digits = selected.toString(2)
      for (let at = digits.indexOf('1'); at >= 0; at = digits.indexOf('1', at + 1))
        taken.push([this.#slots[digits.length - 1 - at] as Subscription, cohort])
      cohort.members ^= selected
      return cohort.members !== 0n
    })
    for (const [subscription, cohort] of taken) this.#count(subscription, cohort, -1)
    if (left.length > 0) this.#cohorts.set(topic, left)
    else this.#cohorts.delete(topic)
    if (!left.some(isLagging)) this.#lagging.delete(topic)
    return taken.reverse()
  }

  /** Frees the bit of a subscription whose feeds have all been taken. */
  release(subscription: Subscription): void {
    if (this.#bits.delete(subscription)) this.#slots[this.#slots.indexOf(subscription)] = undefined
  }

  #assignBit(subscription: Subscription): bigint {
    const slot = this.#slots.length > this.#bits.size ? this.#slots.indexOf(undefined) : this.#slots.length
    const bit = 1n << BigInt(slot)
    this.#slots[slot] = subscription
    this.#bits.set(subscription, bit)
    return bit
  }

  #count(subscription: Subscription, cohort: Cohort, sign: 1 | -1): void {
    subscription.budget.parked += sign
    if (!isLagging(cohort)) return
    // A feed with an unknown start lacks at least one message.
    const change = sign * (cohort.last + 1 - (cohort.next || cohort.last))
    const missing = (this.missing.get(subscription) ?? 0) + change
    subscription.parkedMissing += change
    if (missing > 0) this.missing.set(subscription, missing)
    else this.missing.delete(subscription)
  }
}

export function isLagging({ next, last }: Cohort): boolean {
  return Math.max(1, next) <= last
}
