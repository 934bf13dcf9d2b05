/**
 * Limits the number and the bytes of the items in one place, for example a queue. Large items have a limit of
 * their own: one large body must not take the space of thousands of small ones, and small ones must not keep
 * it out.
 *
 * This class only counts. Its owner decides what happens when there is no space.
 */

import { assert } from './assert.ts'

export interface QuotaLimits {
  readonly maxItems: number
  /** The most bytes of all small items together. */
  readonly maxBytes: number
  /** Items from this size on are large. */
  readonly largeFromBytes: number
  /** The most bytes of all large items together. */
  readonly maxLargeBytes: number
}

/** How full a quota is, for error messages. */
export interface Fullness {
  readonly items: number
  readonly maxItems: number
  readonly bytes: number
  readonly maxBytes: number
}

export class Quota {
  readonly limits: QuotaLimits
  #items = 0
  #smallBytes = 0
  #largeBytes = 0

  constructor(limits: QuotaLimits) {
    assert(limits.maxItems > 0 && limits.maxBytes > 0, 'limits are positive')
    this.limits = limits
  }

  get items(): number {
    return this.#items
  }

  /** Bytes of all items together. */
  get bytes(): number {
    return this.#smallBytes + this.#largeBytes
  }

  /** Whether one more item of this size fits. */
  hasRoom(sizeBytes: number): boolean {
    const { maxItems, maxBytes, maxLargeBytes, largeFromBytes } = this.limits
    if (this.#items >= maxItems) return false
    if (sizeBytes >= largeFromBytes) return this.#largeBytes + sizeBytes <= maxLargeBytes
    return this.#smallBytes + sizeBytes <= maxBytes
  }

  /** Whether there is no space left for small items, or none for large ones. */
  get isFull(): boolean {
    const { maxItems, maxBytes, maxLargeBytes } = this.limits
    return this.#items >= maxItems || this.#smallBytes >= maxBytes || this.#largeBytes >= maxLargeBytes
  }

  isLarge(sizeBytes: number): boolean {
    return sizeBytes >= this.limits.largeFromBytes
  }

  /** How full the quota is for an item of this size. */
  fullnessFor(sizeBytes: number): Fullness {
    const { maxItems, maxBytes, maxLargeBytes, largeFromBytes } = this.limits
    const items = { items: this.#items, maxItems }
    if (sizeBytes >= largeFromBytes) return { ...items, bytes: this.#largeBytes, maxBytes: maxLargeBytes }
    return { ...items, bytes: this.#smallBytes, maxBytes }
  }

  add(sizeBytes: number): void {
    this.#items += 1
    if (sizeBytes >= this.limits.largeFromBytes) this.#largeBytes += sizeBytes
    else this.#smallBytes += sizeBytes
  }

  remove(sizeBytes: number): void {
    assert(this.#items > 0, 'only what was added is removed')
    this.#items -= 1
    if (sizeBytes >= this.limits.largeFromBytes) this.#largeBytes -= sizeBytes
    else this.#smallBytes -= sizeBytes
  }
}
