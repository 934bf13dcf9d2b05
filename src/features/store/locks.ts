/**
 * `store.lock`: waits for a lock, runs the work while it is held, and gives it back. hold.ts keeps it
 * meanwhile.
 */

import { isError } from '../../base/realm.ts'
import { ZmqnetError } from '../../errors.ts'
import { checkOptions, invalid, KnownNames, listenTo, MAX_MS, milliseconds } from '../../node/host.ts'
import type { Lock, LockOptions } from './api.ts'
import { type Asker, DEADLINE_MS, type Effort } from './asking.ts'
import { Hold, momentOf } from './hold.ts'
import { Lines, type Room } from './line.ts'
import type { Request } from './messages.ts'
import { checkKey, shown, ttlOf } from './values.ts'

const WAIT_MS = 30_000
/** A waiter asks again after this time, which shows that it still lives. */
const POLL_MS = 5000
/** The first request is answered soon, so that a member that is blocked delays a free lock only briefly. */
const FIRST_POLL_MS = 100
const TRY_MS = 1000
/** The time for the last answer, after `wait`. */
const ANSWER_MS = 1000
/** A lock that cannot be given back in this time expires instead. */
const RELEASE_MS = 2000
/** So many waiters of one process stand in the line of the serving member. The others wait here. */
const WAITERS_OF_ONE_LOCK = 64
const WAITERS = 4096
const OPTIONS = new KnownNames('lock()', 'ttl wait signal')

type Wish = Omit<Request<'acquire'>, 'waitMs'>

export class Locks {
  /** The locks whose work runs. */
  readonly holds = new Set<Hold>()
  /** Releases and withdrawals that are under way. */
  leaving = 0
  readonly #asker: Asker
  readonly #refused: AbortSignal
  readonly #ofOneLock: Lines
  readonly #all: Lines

  /** `refused` aborts when the party takes no further locks. */
  constructor(room: Room, refused: AbortSignal) {
    this.#asker = room.asker
    this.#refused = refused
    this.#ofOneLock = new Lines(room, WAITERS_OF_ONE_LOCK)
    this.#all = new Lines(room, WAITERS)
  }

  get isIdle(): boolean {
    return this.holds.size === 0 && this.leaving === 0 && this.#ofOneLock.isIdle
  }

  async lock<Result>(
    name: string,
    work: (lock: Lock) => Result,
    options: LockOptions = {},
  ): Promise<Awaited<Result>> {
    const action = `lock ${shown(name)}`
    checkKey(action, name, 'the name of a lock')
    if (typeof work !== 'function')
      throw invalid(`Cannot ${action}: the work is a function, not ${typeof work}`)
    checkOptions(action, options)
    OPTIONS.checkKeys(options)
    const hold = await this.#wait(action, name, options)
    try {
      const result = await work(hold.lock)
      if (hold.isHeld) return result
      throw hold.signal.reason
    } catch (error) {
      // Work that stops with the signal throws an error of its own, which hides what happened.
      const { reason } = hold.signal
      throw reason !== undefined && isError(error) && error.cause === reason ? reason : error
    } finally {
      hold.end('it was given back')
      this.holds.delete(hold)
      await this.#leave('release', { name, fence: hold.fence })
    }
  }

  async #wait(
    action: string,
    name: string,
    { ttl: given, wait = WAIT_MS, signal }: LockOptions,
  ): Promise<Hold> {
    const { party } = this.#asker
    const ttl = ttlOf(action, given)
    const waitMs = wait === 0 ? 0 : milliseconds('wait', wait === Number.POSITIVE_INFINITY ? MAX_MS : wait)
    const stop = new AbortController()
    const signals = signal === undefined ? [this.#refused] : [this.#refused, signal]
    for (const each of signals) if (each.aborted) stop.abort(each.reason)
    const unlisten = listenTo(signals, (reason) => stop.abort(reason))
    const waitsUntil = party.now + waitMs
    const effort = {
      action,
      dueAt: waitsUntil + (waitMs === 0 ? DEADLINE_MS : ANSWER_MS),
      signal: stop.signal,
      tryMs: TRY_MS,
    }
    const id = [0, 1, 2].map(() => party.random.below(2 ** 32).toString(36)).join('-')
    const wish = { name, id, holder: party.name, ttl }
    const busy = (holder?: string): ZmqnetError => {
      const who = holder === undefined ? 'others wait for it' : `"${holder}" holds it`
      const message = `Cannot ${action}: ${who}${waitMs === 0 ? '' : `, after a wait of ${waitMs} ms`}`
      return new ZmqnetError({ code: 'LOCK_BUSY', outcome: 'rejected', message })
    }
    const acquire = async (): Promise<Hold> => {
      let result: Hold | string | undefined
      try {
        result = await this.#acquire(wish, effort, waitsUntil)
        if (result instanceof Hold) return result
        throw busy(result)
      } finally {
        // After LOCK_BUSY, its place must be free before it asks again.
        const withdrawn = result instanceof Hold ? undefined : this.#leave('withdraw', { name, id })
        if (typeof result === 'string') await withdrawn
      }
    }
    const inLine = { effort: { ...effort, dueAt: waitsUntil }, late: busy }
    return this.#ofOneLock.run(name, inLine, () => this.#all.run('', { effort }, acquire)).finally(unlisten)
  }

  /** Without the lock, it gives the name of the holder. */
  async #acquire(wish: Wish, effort: Effort, waitsUntil: number): Promise<Hold | string | undefined> {
    const asker = this.#asker
    const { party } = asker
    const { ttl } = wish
    for (let pollMs = FIRST_POLL_MS; ; pollMs = POLL_MS) {
      const { at, wallAt } = momentOf(party)
      const waitMs = Math.max(0, Math.min(pollMs, waitsUntil - at))
      const { grant, holder } = await asker.ask('acquire', { ...wish, waitMs }, effort)
      if (grant === undefined && party.now >= waitsUntil) return holder
      if (grant === undefined) continue
      // The serving member measured the wait on its own clock, which may run a little faster.
      const waitedMs = Math.floor((grant.waitedMs ?? 0) * 0.98)
      let since = {
        at: Math.min(at + waitedMs, party.now),
        wallAt: Math.min(wallAt + waitedMs, party.wallNow),
      }
      if (grant.waitedMs === undefined || party.now - since.at > ttl / 3) {
        since = momentOf(party)
        const renewing = { ...effort, dueAt: Math.max(effort.dueAt, party.now + ANSWER_MS) }
        if (!(await asker.ask('renew', { fence: grant.fence }, renewing)).ok) continue
      }
      asker.check(effort)
      const hold = new Hold(asker, { ...grant, ttl }, since)
      if (!hold.isHeld) continue
      this.holds.add(hold)
      return hold
    }
  }

  /** A failure is no error of the work: the lock expires then. */
  async #leave<K extends 'release' | 'withdraw'>(kind: K, request: Request<K>): Promise<void> {
    const effort = { action: kind, dueAt: this.#asker.party.now + RELEASE_MS, tryMs: RELEASE_MS / 2 }
    this.leaving += 1
    await this.#asker.ask(kind, request, effort).catch(() => {})
    this.leaving -= 1
  }
}
