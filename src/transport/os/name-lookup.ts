/**
 * Looks up host names, one at a time in the whole process. A lookup cannot be canceled, and it occupies a
 * thread. The program needs these threads for its files and its own lookups, and many slow lookups would
 * block both.
 */

import type { LookupAddress } from 'node:dns'
import { isError } from '../../base/realm.ts'

/** The result of a lookup: the addresses of a host, at least one, or an error. */
export type LookupResult = readonly string[] | Error

type Lookup = (host: string) => Promise<readonly Pick<LookupAddress, 'address'>[]>

export class NameLookup {
  readonly #lookup: Lookup
  /** The callbacks that wait for each host. The first host is being looked up. */
  readonly #waiting = new Map<string, Set<(result: LookupResult) => void>>()
  #isBusy = false
  /** A result that came when nobody waited any more. The next one who asks gets it. */
  #late: { readonly host: string; readonly found: readonly string[] } | undefined

  constructor(lookup: Lookup = lookUp) {
    this.#lookup = lookup
  }

  /** Calls `answer` once, after any delay. The returned function cancels that. */
  ask(host: string, answer: (result: LookupResult) => void): () => void {
    const callbacks = this.#waiting.get(host) ?? new Set()
    callbacks.add(answer)
    this.#waiting.set(host, callbacks)
    void this.#work()
    return () => callbacks.delete(answer)
  }

  async #work(): Promise<void> {
    if (this.#isBusy) return
    this.#isBusy = true
    for (const [host, callbacks] of this.#waiting) {
      // Without a callback there is no lookup: its transport was closed.
      const result = callbacks.size === 0 ? undefined : await this.#resultOf(host)
      this.#waiting.delete(host)
      if (callbacks.size === 0 && Array.isArray(result)) this.#late = { host, found: result }
      if (result !== undefined) for (const answer of callbacks) answer(result)
    }
    this.#isBusy = false
  }

  async #resultOf(host: string): Promise<LookupResult> {
    const late = this.#late
    if (late?.host === host) {
      this.#late = undefined
      return late.found
    }
    try {
      const found = await this.#lookup(host)
      return found.length > 0 ? found.map(({ address }) => address) : new Error('it has no address')
    } catch (error) {
      return isError(error) ? error : new Error(String(error))
    }
  }
}

/** The instance that the whole process shares. */
export const names = new NameLookup()

/** Loads its module only when needed: that takes a millisecond, and most addresses are numeric. */
async function lookUp(host: string): Promise<readonly LookupAddress[]> {
  const { lookup } = await import('node:dns/promises')
  return lookup(host, { all: true })
}
