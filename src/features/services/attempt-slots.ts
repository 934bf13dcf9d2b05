/**
 * Slot accounting of one verb for the job runner (V19). A job must wait in the store, not in the dispatcher,
 * so the runner claims jobs only for free slots, and reserves the next slot when none is free.
 */

import type { Host } from '../../node/host.ts'
import { WANT } from './messages.ts'
import type { CallLoadBalancer } from './pool.ts'
import type { ServiceProvider } from './provider.ts'

/** Maximum duration of a reservation. Claiming a job takes up to four requests to the store. */
export const RESERVED_MS = 2000

/** The job runner's interface to the dispatcher of a verb. */
export type SlotsOfVerb = Pick<JobSlotReservations, 'free' | 'want' | 'release'>

/** Slot lookup, by host. Do not cache its result, because idle dispatchers are evicted. */
export const attemptSlots = new WeakMap<object, (verb: string) => SlotsOfVerb>()

export class JobSlotReservations {
  readonly #host: Host<'calls'>
  readonly #verb: string
  readonly #pool: CallLoadBalancer
  #isWanted = false
  #onReserved: (() => void) | undefined
  #reserved: ServiceProvider | undefined
  /** True if the next contested slot goes to this node's ordinary calls rather than to a job. */
  #isTurnOfCalls = false

  constructor(host: Host<'calls'>, verb: string, pool: CallLoadBalancer) {
    this.#host = host
    this.#verb = verb
    this.#pool = pool
  }

  /** True while a due job has no slot. */
  get isWanted(): boolean {
    return this.#isWanted
  }

  /** Returns how many job attempts could start now. */
  free(): number {
    const { now } = this.#host
    for (const provider of this.#pool.providers) if (provider.needsReminder(now)) this.#askForSlot(provider)
    return this.#pool.freeSlots(now)
  }

  /** Called when a due job has no slot. The next free slot is reserved, and then `onReserved` is called. */
  want(onReserved = this.#onReserved): void {
    this.#isWanted = true
    this.#onReserved = onReserved
  }

  /** Called when no due job needs a slot anymore. */
  release(): void {
    this.#isWanted = false
    this.take()
  }

  /** Called when a call or job attempt ends that may have run. A refusal costs neither side its turn. */
  ran(isAttempt: boolean): void {
    this.#isTurnOfCalls = isAttempt
  }

  /** Reserves a free slot if a job needs one. If calls are waiting too, jobs and calls alternate. */
  reserve(isContested: boolean): void {
    if (!this.#isWanted || (isContested && this.#isTurnOfCalls)) return
    const { now } = this.#host
    const [provider] = this.#pool.withSlots(now)
    if (provider === undefined || now < (this.#reserved?.reservedUntil ?? 0)) return
    this.#isWanted = false
    this.#reserved = provider
    provider.reservedUntil = now + RESERVED_MS
    this.#onReserved?.()
  }

  /** Ends the reservation, and returns the reserved member if it still has a free slot. */
  take(): ServiceProvider | undefined {
    const provider = this.#reserved
    if (provider === undefined) return undefined
    this.#reserved = undefined
    provider.reservedUntil = 0
    return this.#pool.withSlots(this.#host.now).includes(provider) ? provider : undefined
  }

  /** Polls the member, as an offer can be lost. This is cheaper than a refused claim and risks no attempt. */
  #askForSlot(provider: ServiceProvider): void {
    const host = this.#host
    const tryAgain = (): void => provider.slotOffered(host.now)
    host
      .call(WANT, this.#verb, { to: provider.view.name, retries: 0, whenDown: 'fail' })
      .then((isFree) => isFree !== false && tryAgain(), tryAgain)
  }
}
