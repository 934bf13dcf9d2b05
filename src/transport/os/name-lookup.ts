/**
 * Resolves host names, one at a time per process. A lookup cannot be canceled and occupies a libuv pool
 * thread, so many slow lookups would block the application's file I/O and its own lookups. More concurrency
 * would not help a queued name, because libuv runs only two lookups at a time. Instead, the hosts file is the
 * fallback when the system resolver is slow.
 */

import type { LookupAddress } from 'node:dns'
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { isError } from '../../base/realm.ts'
import { clearTimeout, setTimeout } from '../../event-loop/real-timers.ts'

/** Delay before the hosts file fallback, so that a healthy system resolver keeps its own source order. */
const HOSTS_FALLBACK_MS = 100
const HOSTS_PATH =
  process.platform === 'win32' ? `${process.env.SystemRoot}\\System32\\drivers\\etc\\hosts` : '/etc/hosts'

/** The addresses of a host (at least one), or the lookup error. */
export type LookupResult = readonly string[] | Error

type Lookup = (host: string) => Promise<readonly Pick<LookupAddress, 'address'>[]>

export class NameLookup {
  readonly #lookup: Lookup
  readonly #readHosts: () => Promise<string>
  /** Pending callbacks by host, in queue order. The first host is being resolved. */
  readonly #waiting = new Map<string, Set<(result: LookupResult) => void>>()
  #isBusy = false
  /** A result that arrived after all its callers had left. The next lookup of that host consumes it. */
  #unclaimed: { readonly host: string; readonly found: readonly string[] } | undefined

  constructor(lookup: Lookup = lookUp, readHosts = (): Promise<string> => readFile(HOSTS_PATH, 'latin1')) {
    this.#lookup = lookup
    this.#readHosts = readHosts
  }

  /** Resolves `host` and calls `callback` once. There is no timeout. Returns a cancel function. */
  ask(host: string, callback: (result: LookupResult) => void): () => void {
    const callbacks = this.#waiting.get(host) ?? new Set()
    const cancel = (): void => {
      clearTimeout(timer)
      callbacks.delete(end)
    }
    const end = (result: LookupResult): void => {
      cancel()
      callback(result)
    }
    const timer = setTimeout(async () => {
      const listed = addressesIn(await this.#readHosts().catch(() => ''), host)
      if (listed.length > 0 && callbacks.has(end)) end(listed)
    }, HOSTS_FALLBACK_MS)
    callbacks.add(end)
    this.#waiting.set(host, callbacks)
    void this.#processQueue()
    return cancel
  }

  async #processQueue(): Promise<void> {
    if (this.#isBusy) return
    this.#isBusy = true
    for (const [host, callbacks] of this.#waiting) {
      // Skip the lookup if no caller is waiting, for example because its transport has closed.
      const result = callbacks.size === 0 ? undefined : await this.#resultOf(host)
      this.#waiting.delete(host)
      if (callbacks.size === 0 && Array.isArray(result)) this.#unclaimed = { host, found: result }
      if (result !== undefined) for (const callback of callbacks) callback(result)
    }
    this.#isBusy = false
  }

  async #resultOf(host: string): Promise<LookupResult> {
    const unclaimed = this.#unclaimed
    if (unclaimed?.host === host) {
      this.#unclaimed = undefined
      return unclaimed.found
    }
    try {
      const found = await this.#lookup(host)
      return found.length > 0 ? found.map(({ address }) => address) : new Error('it has no address')
    } catch (error) {
      return isError(error) ? error : new Error(String(error))
    }
  }
}

/** The process-wide instance. */
export const names = new NameLookup()

/** Returns the addresses of `host` in the contents of a hosts file; see hosts(5). */
function addressesIn(hosts: string, host: string): string[] {
  const name = host.toLowerCase()
  const lines = hosts
    .toLowerCase()
    .split('\n')
    .filter((line) => line.includes(name))
  return lines.flatMap((line) => {
    const [address = '', ...aliases] = line.replace(/#.*/, '').trim().split(/\s+/)
    return aliases.includes(name) && isIP(address) !== 0 ? address : []
  })
}

/** Imports node:dns lazily, because loading it takes a millisecond and most addresses are numeric. */
async function lookUp(host: string): Promise<readonly LookupAddress[]> {
  const { lookup } = await import('node:dns/promises')
  return lookup(host, { all: true })
}
