/**
 * The state of one routed call from creation until it settles: its arguments, its time budget, and its
 * attempts on members.
 */

import { foldName } from '../../base/text.ts'
import { TimeBudget } from '../../base/time-budget.ts'
import { amended, cannot } from '../../base/wording.ts'
import type { ErrorCode, ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions } from '../../node/api/messages.ts'
import {
  maxRuns,
  REQUEST_RETRY_POLICY,
  rejection,
  snapshotOf,
  timesOf,
  workMsOf,
} from '../../node/facades/calls.ts'
import { checkOptions, NO_OPTIONS, unmet } from '../../node/facades/checks.ts'
import type { BodySnapshot } from '../../node/facades/wire.ts'
import type { Host, InnerOptions } from '../../node/host.ts'
import { checkWhere, type Labels } from './members.ts'
import type { ServiceProvider, Window } from './provider.ts'
import type { WaitQueue, WaitQueueNode } from './wait-queue.ts'

type OwnHost = Host<'metrics'>

/** How long a call waits for a member that handles its verb. */
const DEFAULT_WAIT_MS = 1000
/** Weight of a call in addition to its body. Large bodies are sent in chunks, which have their own limits. */
const CALL_OVERHEAD_BYTES = 512
const LARGE_BYTES = 512 * 1024
const SMALL_BYTES = 2048

/** One attempt of a call on one member. */
export interface CallAttempt {
  readonly call: PendingCall
  readonly provider: ServiceProvider
  readonly startedAt: number
  /** The host's `stalledMs` when the attempt started. */
  readonly stalledMs: number
  /** True if the call has `to`, and so waits for that member to restart like any call with `to`. */
  readonly isPinned: boolean
  /** The flow-control window that the body is charged to. */
  readonly window: Window
  /** False once the attempt no longer counts against its member's capacity. */
  hasSlot: boolean
  /** Cancels the attempt. Set only for an idempotent call. */
  cancel: (() => void) | undefined
}

export class PendingCall implements WaitQueueNode<PendingCall> {
  number = 0
  line: WaitQueue<PendingCall> | undefined
  before: PendingCall | undefined
  behind: PendingCall | undefined
  readonly verb: string
  readonly snapshot: BodySnapshot
  readonly options: CallOptions
  readonly inner: InnerOptions
  readonly to: string | undefined
  readonly key: string | undefined
  readonly where: Labels | undefined
  madeAt: number
  /** Extended by the time during which no member could take the call. Renewable only with `isAhead`. */
  readonly time: TimeBudget
  /** The total time budget, excluding any wait for a member to appear. */
  readonly wholeMs: number
  /** The deadline of a stream, for which `time` limits only the start (F6). Undefined for other calls. */
  readonly endsAt: number | undefined
  readonly isAhead: boolean
  /** True for the attempt of a durable job, which does not wait for a slot (V19). */
  readonly isJobAttempt: boolean
  readonly waitMs: number
  readonly maxRuns: number
  readonly #host: OwnHost
  readonly #resolve: (result: BodyValue) => void
  isSettled = false
  /** The in-flight attempts of an idempotent call. */
  tries: CallAttempt[] | undefined
  hasCopy = false
  /** Descriptions of earlier attempts that may have run, for the error message. */
  lost: string[] | undefined
  /** Cancels the timer and abort listener that are set while the call is queued. */
  stopWaiting: (() => void) | undefined

  /** Takes a snapshot of the arguments (V15). Throws INVALID_ARGUMENT. */
  constructor(
    host: OwnHost,
    { verb, body, options, inner }: CallRequest,
    resolve: (result: BodyValue) => void,
  ) {
    const { now } = host
    const action = `call "${verb}"`
    checkOptions(action, options)
    const { to, key, where, headers, wait = DEFAULT_WAIT_MS } = options
    if (key !== undefined && !['string', 'number', 'bigint'].includes(typeof key))
      throw unmet('key', 'a string or a number', key, action)
    if (where !== undefined) checkWhere(action, where)
    const { deadlineAt, retries } = timesOf(now, options, REQUEST_RETRY_POLICY)
    this.snapshot = snapshotOf(action, body)
    this.verb = verb
    if (options === NO_OPTIONS) this.options = options
    else this.options = typeof headers === 'object' ? { ...options, headers: { ...headers } } : { ...options }
    this.inner = inner
    this.to = foldName(to)
    this.key = to === undefined ? key?.toString() : undefined
    this.where = to === undefined ? where && { ...where } : undefined
    this.madeAt = now
    this.isAhead = inner.isAhead === true
    this.isJobAttempt = inner.failsWithoutSlot === true
    const maxMs = Math.min(deadlineAt - now, inner.stream?.startMs ?? Number.POSITIVE_INFINITY)
    this.wholeMs = Math.min(maxMs, inner.workMs ?? workMsOf(options, REQUEST_RETRY_POLICY) ?? maxMs)
    this.time = new TimeBudget(now + this.wholeMs, this.isAhead ? this.wholeMs : undefined)
    this.time.allowWait(maxMs - this.wholeMs, now + maxMs)
    this.endsAt = inner.stream && deadlineAt
    this.waitMs = wait
    this.maxRuns = Math.min(maxRuns(retries), inner.maxRuns ?? Number.POSITIVE_INFINITY)
    this.#host = host
    this.#resolve = resolve
  }

  /** Restarts the time budget of a read-ahead call, as if it were made now. */
  renew(now: number): void {
    this.time.renew(now)
    this.madeAt = now
  }

  /** Returns the time budget of an attempt that starts now, excluding any wait for its member. */
  workMsAt(now: number): number {
    return Math.max(1, this.time.leftMs(now))
  }

  /** Returns the `deadline` of an attempt that starts now. Only a pinned one waits for its member. */
  deadlineMsAt(now: number, isPinned: boolean): number {
    if (this.endsAt !== undefined) return Math.max(1, this.endsAt - now)
    return this.workMsAt(now) + (isPinned ? this.time.waitLeftMs : 0)
  }

  /** The number of bytes charged to a member's flow-control window (V18). */
  get weightBytes(): number {
    const { length } = this.snapshot.body.bytes
    return CALL_OVERHEAD_BYTES + (length < LARGE_BYTES ? length : LARGE_BYTES / 8)
  }

  /** True if the call may join a run (V2): any member can take it, and many such calls fit in one frame. */
  get fitsRun(): boolean {
    const isUnconstrained = this.to === undefined && this.key === undefined && this.where === undefined
    return isUnconstrained && this.endsAt === undefined && this.snapshot.body.bytes.length <= SMALL_BYTES
  }

  succeed(now: number, reply: BodyValue): void {
    if (!this.isSettled) this.#host.meter.succeeded(this.verb, now - this.madeAt)
    this.#settle(reply)
  }

  /** The first outcome wins, and cancels any attempt still in flight (V11). */
  #settle(result: BodyValue): void {
    this.isSettled = true
    this.#resolve(result)
    if (this.tries !== undefined) for (const { cancel } of this.tries) cancel?.()
  }

  fail(makeError: () => ZmqnetError): void {
    const { lost } = this
    this.#settle(
      rejection(() => {
        const error = lost === undefined ? makeError() : withUnknownOutcome(makeError(), lost)
        this.#host.meter.failed(this.verb, error, this.#host.now - this.madeAt)
        return error
      }),
    )
  }

  /** Rejects a job attempt that found no slot or asked to run later, without counting a failed call. */
  giveBack(error?: ZmqnetError): void {
    this.#settle(
      rejection(() => error ?? cannot(`call "${this.verb}"`, 'no slot is free', { code: 'OVERLOADED' })),
    )
  }

  /** Fails the call without another attempt. */
  refuse(code: ErrorCode, why: string, cause?: unknown): void {
    const action = `${this.inner.stream?.wantsItems ? 'stream' : 'call'} "${this.verb}"`
    this.fail(() => cannot(action, why, { code, cause }))
  }
}

export interface CallRequest {
  readonly verb: string
  readonly body: BodyValue
  readonly options: CallOptions & { readonly to?: string }
  readonly inner: InnerOptions
}

/** Marks the outcome as unknown, because an earlier attempt may have run even if the last one did not. */
function withUnknownOutcome(error: ZmqnetError, lost: readonly string[]): ZmqnetError {
  if (error.outcome === 'handled') return error
  const addition = `; an earlier attempt may have run: ${lost.join(', ')}`
  return amended(error, addition, { outcome: 'unknown', safeToRetry: true, cause: error })
}
