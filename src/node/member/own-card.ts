/**
 * What a node says about itself: its incarnation, addresses, labels and announced values.
 */

import { addressOf, parseAddress } from '../../base/endpoint.ts'
import { type Incarnation, newIncarnation } from '../../base/ids.ts'
import { cardFull } from '../../base/wording.ts'
import { type Card, CLOSING, encodeCard } from '../../core/membership/card.ts'
import type { BodyValue } from '../api/messages.ts'
import type { PeerView } from '../api/views.ts'
import { coalesce } from '../async/coalesce.ts'
import type { Fallback } from '../checks/card-keys.ts'
import { invalid } from '../checks/options.ts'
import { HANDLES } from '../report/views.ts'
import type { NodeParts } from './parts.ts'

/** The version of zmqnet that a node reports to the others; the same as in package.json. */
export const VERSION = '0.7.0'

export class OwnCard {
  readonly name: string
  readonly startedAt: number
  incarnation: Incarnation
  readonly #parts: NodeParts
  /** Where it listens. */
  #address = ''
  /** Where peers reach this node. */
  #addresses: readonly string[] = []
  #labels: Readonly<Record<string, string>>
  #announced: Readonly<Record<string, BodyValue>> = {}
  /** By the key of the value that each can replace. */
  readonly #fallbacks = new Map<string, Fallback>()

  constructor(parts: NodeParts) {
    this.#parts = parts
    this.name = parts.settings.name
    this.startedAt = parts.driver.now
    this.#labels = parts.settings.labels ?? {}
    this.incarnation = this.renew()
  }

  get address(): string {
    // Nobody can dial all interfaces.
    return parseAddress(this.#address).ok ? this.#address : addressOf(this.#addresses[0] ?? '')
  }

  get current(): Card {
    return this.#with({})
  }

  /** Makes this node another incarnation. */
  renew(): Incarnation {
    const { clock, random } = this.#parts.world
    this.incarnation = newIncarnation(clock.wallNow(), random.below(2048))
    return this.incarnation
  }

  /** The node listens on `address`, and peers reach it at `addresses`. */
  place(address: string, addresses: readonly string[]): void {
    const hasMoved = this.#address !== '' && addresses.join() !== this.#addresses.join()
    this.#address = address
    this.#addresses = addresses
    if (hasMoved) this.#changed()
  }

  /** This node in the list of members. It has no link to itself, so nothing is measured. */
  view(): PeerView {
    const isSecure = this.#parts.driver.credentials !== undefined
    return {
      name: this.name,
      address: this.address,
      addresses: this.#addresses.map(addressOf),
      handles: this.#announced[HANDLES] ?? [],
      announced: this.#announced,
      labels: this.#labels,
      version: VERSION,
      state: 'alive',
      busy: false,
      hung: false,
      link: 'open',
      problem: undefined,
      rttMs: undefined,
      incarnation: this.incarnation,
      lastSeenMs: 0,
      outages: { count: 0, longestMs: 0, totalMs: 0 },
      openMs: this.#parts.driver.now - this.startedAt,
      encrypted: isSecure,
      proven: isSecure,
    }
  }

  announce(key: string, value: BodyValue, fallback?: Fallback): void {
    this.#set(this.#labels, withValue(this.#announced, key, value), key)
    if (fallback === undefined) this.#fallbacks.delete(key)
    else this.#fallbacks.set(key, fallback)
  }

  /** The others see no verbs of this node any more. The node itself does, for the work that it finishes. */
  withdraw(): void {
    this.#announced = { ...this.#announced, [CLOSING]: true }
    this.#changed()
  }

  setLabels(labels: Readonly<Record<string, string>>): void {
    this.#set({ ...labels }, this.#announced)
  }

  /** When the card is too large, the values of other keys shrink to their fallbacks, if that is enough. */
  #set(labels: Card['labels'], wanted: Card['announced'], key?: string): void {
    let announced = wanted
    let shrunk: [string, Fallback][] = []
    try {
      this.#with({ labels, announced })
    } catch {
      shrunk = [...this.#fallbacks].filter(([other]) => other !== key)
      for (const [other, { value }] of shrunk) announced = withValue(announced, other, value)
      this.#with({ labels, announced })
    }
    this.#labels = labels
    this.#announced = announced
    this.#changed()
    for (const [, fallback] of shrunk) fallback.onShrunk()
  }

  /** What this node says about itself. Throws INVALID_ARGUMENT when the others would refuse it. */
  #with(change: Partial<Pick<Card, 'labels' | 'announced'>>): Card {
    const card = {
      name: this.name,
      incarnation: this.incarnation,
      revision: 1,
      addresses: this.#addresses,
      labels: this.#labels,
      version: VERSION,
      announced: this.#announced,
      pattern: this.#parts.settings.pattern,
      ...change,
    }
    try {
      // The number of a later revision takes more bytes.
      encodeCard({ ...card, revision: Number.MAX_SAFE_INTEGER })
    } catch (error) {
      const refusal = invalid((error as Error).message, error)
      throw (error as Error).name === 'RangeError' ? cardFull(refusal) : refusal
    }
    return card
  }

  /** All changes of one turn make one revision of the card. */
  readonly #changed = coalesce(
    (run) => this.#parts.driver.inNextTurn(run),
    () => this.#revise(),
  )

  #revise(): void {
    try {
      const own = this.#announced
      const announced = own[CLOSING] === true ? { ...own, [HANDLES]: [] } : own
      const change = { addresses: this.#addresses, labels: this.#labels, announced }
      this.#parts.driver.core.mesh?.membership.change(this.#parts.driver.now, change)
      this.#parts.driver.afterCommand()
    } catch (error) {
      this.#parts.reporter.warn(`The other members do not learn what changed: ${String(error)}`)
    }
  }
}

function withValue(announced: Card['announced'], key: string, value: BodyValue): Card['announced'] {
  const { [key]: _, ...others } = announced
  return value === undefined ? others : { ...others, [key]: value }
}
