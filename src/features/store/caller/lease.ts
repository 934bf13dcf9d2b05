/**
 * A lock while this process holds it. It renews the lock at a third of its `ttl`, and gives it up at 80% of
 * the `ttl` after it sent the last renewal that was confirmed (P5). Serving members count the whole `ttl`
 * from a later time.
 */

import { cannot, wordingOf } from '../../../base/wording.ts'
import { ZmqnetError } from '../../../errors.ts'
import { detached } from '../../../node/host.ts'
import type { Lock } from '../api.ts'
import type { Fence } from '../protocol/messages.ts'
import { shown } from '../protocol/values.ts'
import type { Asker, Party } from './retry.ts'

const VALID_SHARE = 0.8
const RENEW_SHARE = 1 / 3
/** Renewals are brought forward to a common beat, so that those of many locks go together (P12). */
const BEAT_SHARE = 1 / 12

/** A time on both clocks. The monotonic one may stand still while the machine sleeps. */
export interface Moment {
  readonly at: number
  readonly wallAt: number
}

export function momentOf({ now, wallNow }: Party): Moment {
  return { at: now, wallAt: wallNow }
}

/** The user's object has no way to the store. */
const holds = new WeakMap<Lock, Hold>()

/** Throws INVALID_ARGUMENT, or LOCK_LOST. */
export function fenceOf(action: string, lock: Lock | undefined): Fence | undefined {
  if (lock === undefined) return undefined
  const hold = holds.get(lock)
  if (hold === undefined)
    throw cannot(action, '"lock" is the object that lock() or run() gave to this process')
  if (hold.isHeld) return hold.fence
  const reason = `the lock ${shown(lock.name)} is no longer held: ${hold.why}`
  throw cannot(action, reason, { code: 'LOCK_LOST', outcome: 'rejected', safeToRetry: false })
}

export class Hold {
  readonly fence: Fence
  readonly lock: Lock
  /** Why it has ended. */
  why: string | undefined
  readonly #asker: Asker
  readonly #ttl: number
  readonly #end = new AbortController()
  #since: Moment
  #cancel = (): void => {}
  /** Why the latest renewal failed. */
  #trouble: string | undefined

  constructor(
    asker: Asker,
    { fence, token, ttl }: { fence: Fence; token: number; ttl: number },
    since: Moment,
  ) {
    this.#asker = asker
    this.fence = fence
    this.#ttl = ttl
    this.#since = since
    const hold = this
    this.lock = Object.freeze({
      name: fence.name,
      token,
      signal: this.#end.signal,
      get held() {
        return hold.isHeld
      },
    })
    holds.set(this.lock, this)
    this.#watch()
    void this.#keep()
  }

  get isHeld(): boolean {
    if (this.why !== undefined) return false
    const { at, wallAt } = momentOf(this.#asker.party)
    const ageMs = Math.max(at - this.#since.at, wallAt - this.#since.wallAt)
    if (ageMs < this.#ttl * VALID_SHARE) return true
    const cause = this.#trouble ?? 'the store did not answer, or this process was paused'
    this.end(`it was not renewed for ${ageMs} ms of its ttl of ${this.#ttl}: ${cause}`)
    return false
  }

  get signal(): AbortSignal {
    return this.#end.signal
  }

  /** It is no longer held from now on. This does not free it in the store. */
  end(why: string, code: 'LOCK_LOST' | 'CLOSED' | 'REFUSED' = 'LOCK_LOST'): void {
    if (this.why !== undefined) return
    this.why = why
    this.#cancel()
    const message = `The lock ${shown(this.fence.name)} is no longer held: ${why}`
    detached(() =>
      this.#end.abort(new ZmqnetError({ code, outcome: 'handled', safeToRetry: false, message })),
    )
  }

  get #validUntil(): number {
    return this.#since.at + this.#ttl * VALID_SHARE
  }

  #renewalAfter(at: number): number {
    const beatMs = Math.floor(this.#ttl * BEAT_SHARE)
    return Math.floor((at + this.#ttl * RENEW_SHARE) / beatMs) * beatMs
  }

  #watch(): void {
    const { party } = this.#asker
    if (this.isHeld) this.#cancel = party.after(this.#validUntil - party.now, () => this.#watch())
  }

  async #keep(): Promise<void> {
    const { party } = this.#asker
    const { fence, signal } = this
    for (let nextAt = this.#renewalAfter(this.#since.at); ; ) {
      await this.#asker.pause(nextAt - party.now, signal)
      if (!this.isHeld) return
      const sent = momentOf(party)
      try {
        // It ends a little early, so that its error can be the reason of the loss.
        const dueAt = this.#validUntil - this.#ttl / 50
        const { ok } = await this.#asker.ask(
          'renew',
          { fence },
          { action: 'renew it', dueAt, signal, tryMs: this.#ttl / 8 },
        )
        if (!ok) this.end('the store has freed it')
        else if (this.isHeld) this.#since = sent
        this.#trouble = undefined
        nextAt = this.#renewalAfter(sent.at)
      } catch (error) {
        const { code } = error as ZmqnetError
        if (code === 'CLOSED') this.end(`"${party.name}" has closed`, code)
        this.#trouble = wordingOf(error as Error).reason
        nextAt = party.now + this.#ttl / 20
      }
    }
  }
}
