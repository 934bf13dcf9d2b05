/**
 * The state of the simulated network: the delay and faults of each direction between two hosts, and which
 * directions are cut. Tests and fault plans change this state, and connections react to it.
 */

import { cannot } from '../../base/wording.ts'

/** The behavior of one direction between two hosts. */
export interface LinkFaults {
  /** Minimum and maximum delay of a message, in whole milliseconds. */
  readonly delayMs: readonly [number, number]
  /**
   * The probability that a message is lost, 0 to 1. TCP does not lose individual messages, but the protocol
   * must tolerate it.
   */
  readonly loss: number
  /** The probability that a message arrives twice, 0 to 1. */
  readonly duplicate: number
  /** The probability that a message is delayed independently and may arrive out of order, 0 to 1. */
  readonly reorder: number
  /** The bandwidth of each connection in this direction. Default: Infinity. */
  readonly bytesPerSecond?: number
}

/** A healthy local network: delays of 1 to 10 ms and no faults. */
export const CALM: LinkFaults = { delayMs: [1, 10], loss: 0, duplicate: 0, reorder: 0 }

/** Selects directions for `setFaults`. An omitted name matches all hosts. */
export interface Direction {
  readonly from?: string
  readonly to?: string
}

/** Delays, faults and cuts between hosts. */
export class NetworkConditions {
  #defaults: LinkFaults
  readonly #overrides = new Map<string, LinkFaults>()
  /** The number of cuts per direction, so that overlapping partitions can be healed one by one. */
  readonly #cuts = new Map<string, number>()
  readonly #onChange: () => void

  /** `onChange` is called when a direction was cut or healed. */
  constructor(faults: LinkFaults, onChange: () => void) {
    this.#defaults = checked(faults)
    this.#onChange = onChange
  }

  /** The current behavior of a direction. */
  faults(from: string, to: string): LinkFaults {
    if (this.#overrides.size === 0) return this.#defaults
    return (
      this.#overrides.get(`${from}>${to}`) ??
      this.#overrides.get(`${from}>`) ??
      this.#overrides.get(`>${to}`) ??
      this.#defaults
    )
  }

  /** Whether any direction reorders messages. */
  get reorders(): boolean {
    return [this.#defaults, ...this.#overrides.values()].some(({ reorder }) => reorder > 0)
  }

  /** Applies `change` to one direction or to all. A change to all also clears the per-direction overrides. */
  set(change: Partial<LinkFaults>, direction: Direction = {}): void {
    const { from = '', to = '' } = direction
    if (from === '' && to === '') {
      this.#overrides.clear()
      this.#defaults = checked({ ...this.#defaults, ...change })
    } else {
      this.#overrides.set(`${from}>${to}`, checked({ ...this.faults(from, to), ...change }))
    }
  }

  /** Whether messages from one host reach the other. */
  isOpen(from: string, to: string): boolean {
    return this.#cuts.size === 0 || !this.#cuts.has(`${from}>${to}`)
  }

  cut(from: string, to: string): void {
    const key = `${from}>${to}`
    this.#cuts.set(key, (this.#cuts.get(key) ?? 0) + 1)
    this.#onChange()
  }

  /** Removes one cut. Has no effect when `heal` has already removed all. */
  mend(from: string, to: string): void {
    const key = `${from}>${to}`
    const count = this.#cuts.get(key) ?? 0
    if (count > 1) this.#cuts.set(key, count - 1)
    else this.#cuts.delete(key)
    this.#onChange()
  }

  /** Removes all cuts. */
  heal(): void {
    this.#cuts.clear()
    this.#onChange()
  }
}

/** Returns one error message for each invalid property of `change`. */
export function validateLinkFaults(change: Partial<LinkFaults>): string[] {
  return Object.entries(change).flatMap(([name, value]) => {
    if (name === 'delayMs') {
      const [shortest, longest] = Array.isArray(value) ? (value as readonly unknown[]) : [value]
      const isRange = Number.isSafeInteger(shortest) && Number.isSafeInteger(longest) && 0 <= Number(shortest)
      return isRange && Number(shortest) <= Number(longest)
        ? []
        : [`delayMs must be a range of whole milliseconds; found [${shortest}, ${longest}]`]
    }
    if (name === 'bytesPerSecond')
      return typeof value === 'number' && value > 0 ? [] : [`bytesPerSecond must be above 0; found ${value}`]
    if (!Object.hasOwn(CALM, name)) return [`"${name}" is not a property of a network`]
    const isProbability = typeof value === 'number' && value >= 0 && value <= 1
    return isProbability ? [] : [`${name} must be a probability; found ${value}`]
  })
}

function checked(faults: LinkFaults): LinkFaults {
  const errors = validateLinkFaults(faults)
  if (errors.length === 0) return faults
  throw cannot('change the network', errors.join('; '), { code: 'INVALID_ARGUMENT' })
}
