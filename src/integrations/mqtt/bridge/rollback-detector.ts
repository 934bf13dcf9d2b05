/**
 * Detects that a broker has restarted from an older snapshot (Q7). The bridge counts forwarded retained
 * values in its session, which the broker saves together with the values. Each bit of the count is a
 * subscription, so other clients cannot see it. In Gray code, an increment changes one bit, so takes one
 * packet.
 */

import type { BasicHost } from '../../../node/host.ts'
import type { BrokerConnection } from './link.ts'

const BITS = Array.from({ length: 48 }, (_, bit) => `zmqnet/bridge/count/${bit}`)
/** Never subscribed to, so it reveals a broker whose UNSUBACK codes are unreliable. */
const UNUSED = 'zmqnet/bridge/none'
const MAX_STEPS = 4096
const STEP_MS = 1000
/** Maximum assumed delay between a value reaching the mesh and reaching the broker. */
const SLACK_MS = 5000

/** History of the counts that the broker has acknowledged. */
export class RetainedCounts {
  last = 0
  /** The broker may have lost values that the mesh got from this time on. Reset after reconciliation. */
  lostSince: number | undefined
  #steps: { readonly count: number; readonly at: number }[] = []

  note(count: number, at: number): void {
    if (count < this.last) this.#steps = []
    const isDue = count !== this.last && at - (this.#steps.at(-1)?.at ?? -STEP_MS) >= STEP_MS
    this.last = count
    if (isDue) this.#steps.push({ count, at })
    if (this.#steps.length > MAX_STEPS) this.#steps.shift()
  }

  /** Sets `lostSince` if a new connection finds a lower count than expected. 0 means unknown. */
  check(found: number): void {
    if (found === 0 || found >= this.last) return
    const savedAt = this.#steps.filter(({ count }) => count <= found).at(-1)?.at ?? Number.NEGATIVE_INFINITY
    this.lostSince = Math.min(savedAt - SLACK_MS, this.lostSince ?? savedAt)
  }
}

/** Maintains the count in the broker session during one connection. */
export class BrokerRollbackDetector {
  readonly #host: BasicHost
  readonly #link: BrokerConnection
  readonly #counts: RetainedCounts
  /** True while a write is in flight, and permanently if the broker cannot store the count. */
  #isBusy = true
  #isBehind = false

  constructor(host: BasicHost, link: BrokerConnection, counts: RetainedCounts) {
    this.#host = host
    this.#link = link
    this.#counts = counts
  }

  /** Reads the count and rewrites it, because only unsubscribing reveals whether a subscription existed. */
  async open(): Promise<void> {
    const [isUnreliable = true, ...bits] = await this.#link.unsubscribe([UNUSED, ...BITS])
    if (isUnreliable) return
    const found = bits.reduceRight((count, bit) => 2 * count + ((count % 2) ^ Number(bit)), 0)
    this.#counts.check(found)
    await this.#write(0, Math.max(found, this.#counts.last) + 1)
  }

  /** Called when a retained value was forwarded. Calls during a write are coalesced into one increment. */
  readonly step = (): void => {
    this.#isBehind = this.#isBusy
    if (!this.#isBusy) void this.#write(this.#counts.last, this.#counts.last + 1)
  }

  async #write(before: number, count: number): Promise<void> {
    const link = this.#link
    const [had, wanted] = [filtersOf(before), filtersOf(count)]
    const added = wanted.filter((filter) => !had.includes(filter))
    this.#isBusy = true
    const isDone =
      added.length > 0
        ? (await link.subscribe(added, undefined)) === undefined
        : (await link.unsubscribe(had.filter((filter) => !wanted.includes(filter))))[0]
    if (link.isEnded) return
    this.#counts.note(isDone ? count : 0, this.#host.now)
    this.#isBusy = !isDone
    if (this.#isBehind) this.step()
  }
}

function filtersOf(count: number): readonly string[] {
  const bitAt = (bit: number): number => Math.floor(count / 2 ** bit) % 2
  return BITS.filter((_, bit) => bitAt(bit) !== bitAt(bit + 1))
}
