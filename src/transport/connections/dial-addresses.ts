/**
 * Chooses the next address for a link to dial. A peer can have several endpoints, and a host name several
 * addresses. A round tries each of them once. The next round starts with the endpoint that last worked, and
 * resolves each name again.
 */

import { splitKey } from '../../base/keys.ts'
import { isError } from '../../base/realm.ts'
import { hostOf, onEachInterface, withHost } from '../os/endpoint.ts'
import { type LinkRuntime, type LinkTimer, REAL_RUNTIME } from '../os/link-runtime.ts'
import type { NameLookup } from '../os/name-lookup.ts'

/** If a lookup takes longer than this, the link dials the last address that worked, if there is one. */
const LOOKUP_FALLBACK_MS = 200

export class DialAddresses {
  readonly #names: Pick<NameLookup, 'ask'>
  readonly #runtime: LinkRuntime
  readonly #timer: LinkTimer
  #endpoints: readonly string[]
  /** The endpoints not yet tried in this round. */
  #untriedEndpoints: string[] = []
  /** The current endpoint's addresses that have not been tried yet. */
  #untriedAddresses: string[] = []
  #endpoint: string
  /** The last address that connected. It is the fallback when a lookup is slow or fails. */
  #lastGoodAddress: string | undefined
  #cancelLookup: (() => void) | undefined
  #callback: ((found: string | Error) => void) | undefined

  constructor(endpoints: readonly string[], names: Pick<NameLookup, 'ask'>, runtime = REAL_RUNTIME) {
    this.#endpoints = ownNameFirst(endpoints, runtime)
    this.#endpoint = this.#endpoints[0] ?? ''
    this.#names = names
    this.#runtime = runtime
    this.#timer = runtime.newTimer()
  }

  /** The endpoint being dialed, with its unresolved host name and its key, if any. */
  get endpoint(): string {
    return this.#endpoint
  }

  /** True if every address has been tried in this round. */
  get isRoundOver(): boolean {
    return this.#untriedAddresses.length === 0 && this.#untriedEndpoints.length === 0
  }

  /** Replaces the endpoints. Keeps `#lastGoodAddress`, because every node metadata update calls this. */
  replace(endpoints: readonly string[]): void {
    this.#endpoints = ownNameFirst(endpoints, this.#runtime)
    this.#untriedAddresses = []
    this.begin()
  }

  /** Calls `callback`, always asynchronously, with the next address to dial or with the lookup error. */
  next(callback: (found: string | Error) => void): void {
    const known = this.#untriedAddresses.pop()
    if (known !== undefined) {
      void Promise.resolve().then(() => callback(known))
      return
    }
    if (this.#untriedEndpoints.length === 0) this.#untriedEndpoints = [...this.#endpoints]
    this.#endpoint = this.#untriedEndpoints.shift() ?? ''
    const { endpoint } = splitKey(this.#endpoint)
    const host = hostOf(endpoint)
    if (host === undefined) {
      this.#untriedAddresses = [...onEachInterface(endpoint)]
      this.next(callback)
    } else this.#lookUp(endpoint, host, callback)
  }

  /** Starts a round that skips the current endpoint, unless its host name may resolve to other addresses. */
  begin(): void {
    this.#untriedEndpoints = this.#endpoints.filter(
      (each) => each !== this.#endpoint || hostOf(each) !== undefined,
    )
  }

  /** Makes the next dial start a new round with all endpoints. */
  restart(): void {
    this.#untriedEndpoints = []
    this.#untriedAddresses = []
  }

  /** Records a successful connection to `address`. The next round starts with its endpoint. */
  up(address: string): void {
    this.end()
    this.#lastGoodAddress = address
    const others = this.#endpoints.filter((endpoint) => endpoint !== this.#endpoint)
    if (others.length < this.#endpoints.length) this.#endpoints = [this.#endpoint, ...others]
  }

  /** Cancels the pending lookup and its callback. */
  end(): void {
    this.#timer.clear()
    this.#cancelLookup?.()
    this.#cancelLookup = undefined
    this.#callback = undefined
  }

  #lookUp(endpoint: string, host: string, callback: (found: string | Error) => void): void {
    this.#callback = callback
    this.#cancelLookup?.()
    this.#cancelLookup = this.#names.ask(host, (result) => {
      this.#cancelLookup = undefined
      if (!isError(result)) {
        const addresses = result.map((address) => withHost(endpoint, address))
        this.#untriedAddresses = shuffled(addresses, this.#runtime)
      }
      if (this.#callback !== undefined)
        this.#deliver(this.#untriedAddresses.pop() ?? this.#lastGoodAddress ?? (result as Error))
    })
    const fallback = this.#lastGoodAddress
    if (fallback !== undefined) this.#timer.set(LOOKUP_FALLBACK_MS, () => this.#deliver(fallback))
  }

  #deliver(found: string | Error): void {
    const callback = this.#callback
    this.#timer.clear()
    this.#callback = undefined
    callback?.(found)
  }
}

/** This machine's own name often leads to loopback, where a link outlives the machine's other addresses. */
function ownNameFirst(endpoints: readonly string[], { hasOwnName }: LinkRuntime): readonly string[] {
  if (hasOwnName === undefined || endpoints.length < 2) return endpoints
  return endpoints.toSorted((one, other) => Number(hasOwnName(other)) - Number(hasOwnName(one)))
}

function shuffled(endpoints: readonly string[], runtime: LinkRuntime): string[] {
  return endpoints
    .map((endpoint) => ({ endpoint, order: runtime.random() }))
    .sort((a, b) => a.order - b.order)
    .map(({ endpoint }) => endpoint)
}
