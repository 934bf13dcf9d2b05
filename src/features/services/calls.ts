/**
 * Calls that name no peer (V2, V3): any member that handles the verb may do the work. Of two members that are
 * chosen at random, the one with the lower load gets the call. When all are full, calls wait here, in their
 * order.
 *
 * A call that certainly did not run goes to another member. A call that may have run does so only when it is
 * idempotent.
 */

import { type ErrorCode, ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions } from '../../node/api/messages.ts'
import {
  checkOptions,
  checkVerb,
  closedError,
  type Host,
  type InHandler,
  listenTo,
  milliseconds,
  REQUEST_EFFORT,
  rejection,
  timesOf,
} from '../../node/host.ts'
import { limitOf, type Members } from './members.ts'
import { FREE } from './messages.ts'

/** How long a call waits for a member that handles its verb. */
const DEFAULT_WAIT_MS = 1000
/** All calls that wait in this node. */
const MAX_WAITING = 65_536
/** After this time without a call, the load of a member is unknown again. */
const MEAN_KEPT_MS = 10_000
/** How much the newest call counts in the mean. */
const NEWEST = 0.2
/** A member that refused a call is asked again after this time, even if it does not say that it has room. */
const REFUSED_MS = 1000

/** Failures of one member that say nothing about the others. */
const MOVES: ReadonlySet<ErrorCode> = new Set([
  'NOT_SENT',
  'QUEUE_FULL',
  'TIMEOUT',
  'PEER_RESTARTED',
  'PEER_DOWN',
  'UNKNOWN_VERB',
  'OVERLOADED',
  'FORGOTTEN',
  'REJECTED',
] satisfies ErrorCode[])

/** A member that handles a verb, as the calls of this node see it. */
class Provider {
  readonly name: string
  /** The calls of this node that it has now. */
  calls = 0
  /** How many calls it runs at the same time, for all nodes together. */
  limit = Number.POSITIVE_INFINITY
  /** How many calls of this node it takes. It is less than the limit after it has refused one. */
  #room = Number.POSITIVE_INFINITY
  #refusedAt = 0
  #meanMs: number | undefined
  #calledAt = 0

  constructor(name: string) {
    this.name = name
  }

  hasRoom(now: number): boolean {
    if (this.calls >= this.limit) return false
    if (this.calls < this.#room) return true
    if (now - this.#refusedAt < REFUSED_MS) return false
    this.#refusedAt = now
    this.#room = Math.max(this.calls + 1, 2 * this.#room)
    return true
  }

  /** It gets calls again, and may have started anew. */
  isBack(): void {
    this.#room = Number.POSITIVE_INFINITY
  }

  /** It has one more place now. */
  isFree(): void {
    this.#room = this.calls + 1
  }

  refused(now: number, code: ErrorCode): void {
    this.#refusedAt = now
    this.#room = code === 'OVERLOADED' ? this.calls - 1 : 0
  }

  took(now: number, ms: number): void {
    this.#calledAt = now
    this.#meanMs = mean(this.#meanMs, ms)
  }

  /** How long a new call would take there. `usualMs` counts while that is not known. */
  costMs(now: number, usualMs: number): number {
    if (now - this.#calledAt >= MEAN_KEPT_MS) this.#meanMs = undefined
    return (this.calls + 1) * (this.#meanMs ?? usualMs)
  }
}

function mean(beforeMs: number | undefined, newMs: number): number {
  return beforeMs === undefined ? newMs : beforeMs + NEWEST * (newMs - beforeMs)
}

/** A call that waits for a member. */
interface Waiting {
  readonly since: number
  readonly waitMs: number
  readonly deadlineAt: number
  readonly settle: (result: Provider | Promise<never>) => void
  stopTimer: () => void
}

/** The members that handle one verb, and the calls that wait for them. */
class Pool {
  readonly verb: string
  /** All members that handle the verb or still have calls of this node. */
  readonly known = new Map<string, Provider>()
  /** The members that get new calls. */
  providers: readonly Provider[] = []
  /** Calls that a member has refused. They come first, because they have waited before. */
  readonly refused = new Set<Waiting>()
  readonly waiting = new Set<Waiting>()
  /** Since when no member gets new work with this verb. */
  emptySince: number
  /** The mean time of all calls, for members that are not known yet. */
  usualMs = 1

  constructor(verb: string, now: number) {
    this.verb = verb
    this.emptySince = now
  }
}

/** Makes the calls of one node that name no peer. */
export class Calls {
  readonly #host: Host
  readonly #members: Members
  readonly #pools = new Map<string, Pool>()
  #waitingCount = 0
  #stopLooking: (() => void) | undefined
  #isClosed = false

  constructor(host: Host, members: Members) {
    this.#host = host
    this.#members = members
    host.routeCalls((verb, body, options) => this.#call(verb, body, options))
    members.onChange(() => {
      for (const pool of this.#pools.values()) this.#refresh(pool)
    })
    host.handleReserved(FREE, (verb, { from }) => {
      const pool = this.#pools.get(String(verb))
      pool?.known.get(from)?.isFree()
      if (pool !== undefined) this.#serve(pool)
    })
  }

  /** Fails all calls that wait. */
  close(): void {
    const { name } = this.#host
    this.#isClosed = true
    for (const { verb, refused, waiting } of this.#pools.values())
      for (const { settle } of [...refused, ...waiting])
        settle(rejection(() => closedError(`call "${verb}"`, name)))
  }

  async #call(verb: string, body: BodyValue, options: CallOptions & InHandler): Promise<BodyValue> {
    const host = this.#host
    checkOptions(`call "${verb}"`, options)
    const { deadlineAt } = timesOf(host.now, options, REQUEST_EFFORT)
    for (let mayHaveRun = false, isNew = true; ; isNew = false) {
      const pool = this.#poolOf(verb)
      let provider: Provider | undefined
      try {
        const line = isNew ? pool.waiting : pool.refused
        if (line.size + pool.refused.size === 0) provider = this.#choose(pool)
        provider ??= await this.#turn(pool, line, deadlineAt, options)
        const startedAt = host.now
        const deadline = Math.max(1, deadlineAt - startedAt)
        const sent = { ...options, to: provider.name, whenDown: 'fail', deadline } as const
        const reply = await host.call(verb, body, sent)
        const tookMs = Math.max(1, host.now - startedAt)
        provider.took(host.now, tookMs)
        pool.usualMs = mean(pool.usualMs, tookMs)
        return reply
      } catch (error) {
        if (!(error instanceof ZmqnetError)) throw error
        const mayMove = provider !== undefined && error.safeToRetry && MOVES.has(error.code)
        if (!mayMove || host.now >= deadlineAt) throw mayHaveRun ? inDoubt(error) : error
        mayHaveRun ||= error.outcome === 'unknown'
        provider?.refused(host.now, error.code)
      } finally {
        if (provider !== undefined) provider.calls -= 1
        this.#serve(pool)
        const isUseless = pool.providers.length + pool.refused.size + pool.waiting.size === 0
        if (isUseless && this.#pools.get(verb) === pool) this.#pools.delete(verb)
      }
    }
  }

  #poolOf(verb: string): Pool {
    const known = this.#pools.get(verb)
    if (known !== undefined) return known
    checkVerb(`call ${JSON.stringify(verb)}`, verb)
    const pool = new Pool(verb, this.#host.now)
    this.#pools.set(verb, pool)
    this.#refresh(pool)
    return pool
  }

  /** Takes the better of two members that have room; undefined when all are full. */
  #choose({ providers, usualMs }: Pool): Provider | undefined {
    const { now, random } = this.#host
    const free = providers.filter((provider) => provider.hasRoom(now))
    const index = free.length < 2 ? 0 : random.below(free.length)
    const first = free[index]
    if (first === undefined) return undefined
    const distance = free.length < 2 ? 0 : 1 + random.below(free.length - 1)
    const second = free[(index + distance) % free.length] as Provider
    const chosen = second.costMs(now, usualMs) < first.costMs(now, usualMs) ? second : first
    chosen.calls += 1
    return chosen
  }

  /** Waits in a line until a member has room. */
  #turn(
    pool: Pool,
    line: Set<Waiting>,
    deadlineAt: number,
    options: CallOptions & InHandler,
  ): Promise<Provider> {
    const { verb } = pool
    const { wait = DEFAULT_WAIT_MS, signal, handlerSignal } = options
    return new Promise((resolve) => {
      if (this.#isClosed) throw closedError(`call "${verb}"`, this.#host.name)
      const waitMs = milliseconds('wait', wait)
      if (this.#waitingCount >= MAX_WAITING)
        throw notCalled('QUEUE_FULL', verb, `${MAX_WAITING} calls wait already; make fewer at a time`)
      const signals = [signal, handlerSignal].filter((each) => each !== undefined)
      const abort = (reason: unknown): void =>
        call.settle(rejection(() => notCalled('ABORTED', verb, 'the caller aborted it', reason)))
      const unlisten = listenTo(signals, abort)
      const settle = (result: Provider | Promise<never>): void => {
        line.delete(call)
        this.#waitingCount -= 1
        call.stopTimer()
        unlisten()
        resolve(result)
      }
      const call: Waiting = { since: this.#host.now, waitMs, deadlineAt, settle, stopTimer: () => {} }
      line.add(call)
      this.#waitingCount += 1
      this.#setTimer(pool, call)
      const aborted = signals.find((each) => each.aborted)
      if (aborted !== undefined) abort(aborted.reason)
      this.#stopLooking ??= this.#host.every(REFUSED_MS / 4, () => this.#look())
    })
  }

  /** Gives the calls that wait to members that have room. */
  #serve(pool: Pool): void {
    for (const line of [pool.refused, pool.waiting]) {
      for (const call of line) {
        const provider = this.#choose(pool)
        if (provider === undefined) return
        call.settle(provider)
      }
    }
  }

  /** Tries members again that have refused a call, as long as calls wait. */
  #look(): void {
    for (const pool of this.#pools.values()) this.#serve(pool)
    if (this.#waitingCount > 0) return
    this.#stopLooking?.()
    this.#stopLooking = undefined
  }

  /** The members have changed. */
  #refresh(pool: Pool): void {
    const { providers: before, known, refused, waiting } = pool
    pool.providers = this.#members.able(pool.verb).map((member) => {
      const provider = known.get(member.name) ?? new Provider(member.name)
      known.set(member.name, provider)
      provider.limit = limitOf(member, pool.verb)
      if (!before.includes(provider)) provider.isBack()
      return provider
    })
    for (const provider of known.values())
      if (provider.calls === 0 && !pool.providers.includes(provider)) known.delete(provider.name)
    if (before.length > 0 && pool.providers.length === 0) pool.emptySince = this.#host.now
    if (before.length > 0 !== pool.providers.length > 0)
      for (const call of [...refused, ...waiting]) this.#setTimer(pool, call)
    this.#serve(pool)
  }

  /** Sets when a call that waits fails: at its deadline, or earlier when there is no member for it. */
  #setTimer(pool: Pool, call: Waiting): void {
    const { verb, emptySince, providers } = pool
    const { now } = this.#host
    const { since, waitMs, deadlineAt } = call
    const isEmpty = providers.length === 0
    const dueAt = isEmpty ? Math.min(deadlineAt, Math.max(since, emptySince) + waitMs) : deadlineAt
    const makeError = (): ZmqnetError => {
      if (isEmpty) {
        const why = `${this.#members.whyNone(verb)}; start one, or allow more time with "wait"`
        return notCalled('NO_PROVIDER', verb, why)
      }
      const who =
        providers.length === 1
          ? 'the member that handles it is'
          : `all ${providers.length} members that handle it are`
      return notCalled('OVERLOADED', verb, `${who} full; start more, or allow more time with "deadline"`)
    }
    call.stopTimer()
    const stop = this.#host.every(Math.max(1, dueAt - now), () => call.settle(rejection(makeError)))
    call.stopTimer = stop
  }
}

/** The error of a call that no member has got. */
function notCalled(code: ErrorCode, verb: string, why: string, cause?: unknown): ZmqnetError {
  return new ZmqnetError({ code, message: `Cannot call "${verb}": ${why}`, cause })
}

/** An earlier attempt may have run, whatever became of the last one. */
function inDoubt(error: ZmqnetError): ZmqnetError {
  if (error.outcome !== 'not-sent' && error.outcome !== 'rejected') return error
  const { code, message, peer } = error
  const where = peer === undefined ? {} : { peer }
  const text = `${message}; an earlier attempt may have run`
  return new ZmqnetError({
    code,
    ...where,
    message: text,
    outcome: 'unknown',
    safeToRetry: true,
    cause: error,
  })
}
