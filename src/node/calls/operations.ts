/**
 * The operations of a node or client as promises. It checks the arguments, encodes the body, gives the order
 * to the core, and settles the promise with the outcome.
 */

import type { Incarnation } from '../../base/ids.ts'
import { merged } from '../../base/merged.ts'
import { isError } from '../../base/realm.ts'
import { foldName } from '../../base/text.ts'
import type { Broadcast } from '../../core/broadcast.ts'
import { startBroadcast } from '../../core/broadcasts.ts'
import type { CoreEvent } from '../../core/core.ts'
import type { Peer } from '../../core/peers/peer.ts'
import type {
  Failure,
  Operation,
  OperationOutcome,
  OutgoingRequest,
  WhenDown,
} from '../../core/rpc/caller.ts'
import type { Call } from '../../core/rpc/responder.ts'
import { decodeBody, encodeBody, encodeCopy } from '../../core/wire/body.ts'
import { ECHO_VERB, isUsersVerb, RESERVED_PREFIX } from '../../core/wire/built-in-verbs.ts'
import { NO_BODY } from '../../core/wire/frequent-messages.ts'
import { encodeHeaders, ID_HEADER, type MessageHeaders, NO_HEADERS } from '../../core/wire/headers.ts'
import { ZmqnetError } from '../../errors.ts'
import type {
  BodyValue,
  BroadcastOptions,
  BroadcastResult,
  CallOptions,
  Progress,
  Receipt,
  SendOptions,
} from '../api/messages.ts'
import { type Awaiter, awaiters } from '../async/awaiters.ts'
import { listenTo } from '../async/signals.ts'
import {
  BROADCAST_OPTIONS,
  BROADCAST_RETRY_POLICY,
  CALL_OPTIONS,
  checkOptions,
  checkVerb,
  DEFAULT_SEND_TIMEOUT_MS,
  invalid,
  type Named,
  NO_OPTIONS,
  REQUEST_RETRY_POLICY,
  SEND_OPTIONS,
  timesOf,
} from '../checks/options.ts'
import { errorOf } from '../errors/failures.ts'
import { rejection } from '../errors/rejection.ts'
import { Meter } from '../report/meter.ts'
import type { Driver } from '../runtime/driver.ts'
import type { Streaming } from './streaming.ts'

const NO_SIGNALS: readonly AbortSignal[] = []

/** Set when a handler makes the call: the signal of its context, which also cancels the call. */
export interface InHandler {
  readonly handlerSignal?: AbortSignal
  /** The call that the handler serves. */
  readonly servedCall?: Call
  /** For a client: only the node with this name may get it. */
  readonly onlyAt?: string
  /** For a client: only this incarnation may get it, because it has the requests before it. */
  readonly behind?: Incarnation
  /** Part of an operation that is already observed. */
  readonly isInner?: boolean
  /** One try of a call without `to`. Its owner repeats it elsewhere, and gets the means to cancel it here. */
  readonly routed?: { cancel: (() => void) | undefined; readonly isPinned: boolean }
  /** A call with `to` that waits for a free place there, like one without. */
  readonly takesTurns?: boolean
  /** It has waited in a queue with a limit of its own: see `confirmArrival`. */
  readonly isQueued?: boolean
  /** The call of a stream or an upload. It may wait only `startMs` for a member. */
  readonly stream?: StreamCall
}

export interface StreamCall {
  readonly startMs: number
  readonly wantsItems: boolean
  /** Whoever routes it sets this. It is called when items arrive. */
  onItems: (() => void) | undefined
  /** Its upload has failed, so its handler is not at fault. */
  isInputBroken: boolean
}

/** What an observer learns about an operation. */
export interface Observed {
  readonly kind: 'call' | 'send' | 'broadcast' | 'stream'
  readonly verb: string
  readonly to: string | undefined
}

/** Runs around each operation of the user, and may add headers. It returns what `start` gives. */
export type Observer = <T>(
  operation: Observed,
  headers: MessageHeaders,
  start: (headers: MessageHeaders) => Promise<T>,
) => Promise<T>

/** May replace the error of a failed request by a more precise one. */
type Explain = (error: ZmqnetError) => ZmqnetError

/** The operations of one node or client. */
export class Operations {
  readonly meter: Meter
  readonly #driver: Driver
  readonly #self: string
  readonly #explain: Explain
  #idCount = 0
  /** Makes the calls that name no peer. A feature above the node sets it. */
  callAnyone:
    | ((verb: string, value: BodyValue, options: CallOptions & InHandler) => Promise<BodyValue>)
    | undefined
  /** Makes streams and uploads. A feature above the node sets it. */
  streaming: Streaming | undefined
  #observer: Observer | undefined
  /** Makes the error of every new operation, while the node cannot have any. */
  #refusal: ((action: string) => ZmqnetError) | undefined
  #refusesAll = true

  constructor(driver: Driver, self: string, explain: Explain = (error) => error) {
    this.meter = new Meter(driver)
    this.#driver = driver
    this.#self = self
    this.#explain = explain
  }

  /** From now on, `added` runs around each operation, inside the observers that are there already. */
  observe(added: Observer): void {
    const outer = this.#observer
    this.#observer =
      outer === undefined
        ? added
        : (operation, headers, start) => outer(operation, headers, (given) => added(operation, given, start))
  }

  /** The observer of an operation. Undefined for those of zmqnet itself, and for parts of others. */
  #observerOf(verb: string, options: InHandler | undefined): Observer | undefined {
    if (this.#observer === undefined || options?.isInner === true) return undefined
    return String(verb).startsWith(RESERVED_PREFIX) ? undefined : this.#observer
  }

  /** From now on new operations are refused with this error: all, or those of the user. Undefined ends it. */
  refuse(makeError: ((action: string) => ZmqnetError) | undefined, whose: 'all' | 'user' = 'all'): void {
    this.#refusal = makeError
    this.#refusesAll = whose === 'all'
  }

  #checkRefusal(ticket: Ticket, options: InHandler | undefined): void {
    if (this.#refusal === undefined) return
    const isNew = options?.routed === undefined && isUsersVerb(String(ticket.verb))
    if (isNew || this.#refusesAll) throw this.#refusal(`${ticket}`)
  }

  call(
    peer: string | undefined,
    verb: string,
    body: BodyValue,
    given: CallOptions & InHandler = NO_OPTIONS,
  ): Promise<BodyValue> {
    if (given?.input !== undefined && this.streaming !== undefined)
      return this.streaming.upload(verb, body, given)
    const observer = this.#observerOf(verb, given)
    if (observer !== undefined) {
      const kind = given?.stream?.wantsItems === true ? 'stream' : 'call'
      return observer({ kind, verb, to: peer }, given?.headers ?? NO_HEADERS, (headers) =>
        this.call(peer, verb, body, merged(given, { headers, isInner: true })),
      )
    }
    CALL_OPTIONS.checkKeys(given)
    const options = this.identified(given)
    const takesTurns =
      options?.routed === undefined && (options?.takesTurns === true || options?.stream !== undefined)
    if ((peer === undefined || takesTurns) && this.callAnyone !== undefined) {
      if (this.#refusal !== undefined) return Promise.reject(this.#refusal(`call "${verb}"`))
      return this.callAnyone(verb, body, options)
    }
    return this.#start(new Ticket('request', verb, peer), body, options)
  }

  /**
   * Frees the room that queued calls take in the limit for this peer, when they have arrived there. A long
   * job then costs the next ones nothing. Resolves with whether the peer has answered.
   */
  async confirmArrival(peer: string): Promise<boolean> {
    const { core } = this.#driver
    const { operations } = core.peers.get(peer) ?? core.loopback ?? {}
    const below = operations?.nextSequence ?? 0
    // Requests arrive in their order.
    const echo = this.call(peer, ECHO_VERB, undefined, { whenDown: 'fail', retries: 0 })
    const hasAnswered = await echo.then(
      () => true,
      () => false,
    )
    if (hasAnswered && operations !== undefined) core.outbound.caller.arrived(operations, below)
    return hasAnswered
  }

  /** Gives an id to a call that may run twice. It is in the headers, so all attempts have the same one. */
  identified<O extends CallOptions>(options: O): O {
    const { id, idempotent, headers } = options ?? NO_OPTIONS
    if ((id === undefined && idempotent !== true) || headers?.[ID_HEADER] !== undefined) return options
    this.#idCount += 1
    const { name, incarnation } = this.#driver.core.self
    const value = (typeof id === 'number' ? `${id}` : id) ?? `${name}/${incarnation}/${this.#idCount}`
    return merged(options, { headers: merged(headers, { [ID_HEADER]: value }) }) as CallOptions as O
  }

  /** Sends a one-way message. An undefined `peer` is refused with an error. */
  send(
    peer: string | undefined,
    verb: string,
    value: BodyValue,
    options: SendOptions & InHandler = NO_OPTIONS,
  ): Promise<Receipt> {
    const observer = this.#observerOf(verb, options)
    if (observer !== undefined) {
      return observer({ kind: 'send', verb, to: peer }, options?.headers ?? NO_HEADERS, (headers) =>
        this.send(peer, verb, value, merged(options, { headers, isInner: true })),
      )
    }
    SEND_OPTIONS.checkKeys(options)
    return this.#start(new Ticket('send', verb, peer), value, options)
  }

  #start(ticket: Ticket, value: BodyValue, options: CallOptions & InHandler): Promise<BodyValue> {
    const promise = promiseOf(ticket)
    ticket.wantsItems = options?.stream?.wantsItems === true
    if (options?.routed === undefined) ticket.meter = this.meter
    try {
      const { now, core } = this.#driver
      const { peer } = ticket
      this.#checkRefusal(ticket, options)
      if (typeof peer !== 'string')
        throw invalid(`Cannot ${ticket}: name the peer with the option "to", such as { to: "bravo" }`)
      const { operations } =
        core.peers.get(peer) || (foldName(peer) === this.#self && core.loopback) || this.#peer(ticket, peer)
      ticket.fill(now, value, options, Math.min(core.self.maxBodyBytes, operations.maxBodyBytes))
      ticket.explain = this.#explain
      ticket.isOfClient = core.self.role === 'client'
      const signals = signalsOf(ticket, peer, options)
      const operation = core.outbound.caller.start(now, operations, ticket)
      if (options.routed !== undefined && ticket.isRepeatable)
        options.routed.cancel = this.#canceller(ticket, [operation])
      if (signals.length > 0 && operation.phase !== 'settled') this.#cancelOn(signals, ticket, [operation])
      this.#driver.afterCommand()
      return promise
    } catch (error) {
      if (error instanceof ZmqnetError) ticket.meter?.failed(ticket.verb, error)
      return Promise.reject(error)
    }
  }

  #cancelOn(signals: readonly AbortSignal[], ticket: Ticket, operations: readonly Operation[]): void {
    ticket.unlisten = listenTo(signals, this.#canceller(ticket, operations))
  }

  #canceller(ticket: Ticket, operations: readonly Operation[]): (reason?: unknown) => void {
    return (reason) => {
      const { now, core } = this.#driver
      ticket.aborted = { reason, wasSent: operations.some(({ sentCount }) => sentCount > 0) }
      for (const operation of operations) core.outbound.caller.cancel(now, operation)
      this.#driver.afterCommand()
    }
  }

  broadcast(
    verb: string,
    value: BodyValue,
    options: BroadcastOptions & InHandler = {},
  ): Promise<BroadcastResult> {
    const observer = this.#observerOf(verb, options)
    if (observer !== undefined) {
      return observer({ kind: 'broadcast', verb, to: undefined }, options?.headers ?? NO_HEADERS, (headers) =>
        this.broadcast(verb, value, merged(options, { headers, isInner: true })),
      )
    }
    BROADCAST_OPTIONS.checkKeys(options)
    return new Promise((resolve) => {
      const { now, core } = this.#driver
      const ticket = new Ticket('broadcast', verb, undefined)
      this.#checkRefusal(ticket, options)
      ticket.fill(now, value, options, core.self.maxBodyBytes)
      const { until = 'all', to } = options
      if (to !== undefined) this.#checkRecipients(verb, to)
      if (until !== 'all' && until !== 'majority' && !(Number.isInteger(until) && until >= 1))
        throw invalid(
          `Cannot ${ticket}: "until" is all, majority or a number from 1 on, not ${String(until)}`,
        )
      const signals = signalsOf(ticket, undefined, options)
      const onOver = (at: number, result: Broadcast): void => {
        const { aborted } = ticket
        ticket.unlisten?.()
        if (aborted === undefined) this.#countBroadcast(verb, result, at - now)
        if (aborted === undefined) resolve(resultOf(result, at - now))
        else resolve(rejection(() => abortedError(ticket, undefined, aborted)))
      }
      const { broadcast, requests } = startBroadcast(now, core, {
        request: ticket,
        to: to?.map(foldName),
        until,
        onOver,
      })
      if (signals.length > 0 && !broadcast.isOver) this.#cancelOn(signals, ticket, requests)
      this.#driver.afterCommand()
    })
  }

  #countBroadcast(verb: string, { isMet, missing: [first] }: Broadcast, ms: number): void {
    if (isMet) this.meter.succeeded(verb, ms)
    else {
      const message = first === undefined ? 'Too few members' : `"${first.peer}" is missing: ${first.text}`
      this.meter.failed(verb, { code: 'incomplete broadcast', message }, ms)
    }
  }

  #checkRecipients(verb: string, to: readonly string[]): void {
    if (!Array.isArray(to))
      throw invalid(`Cannot broadcast "${verb}": "to" is an array of names, not ${String(to)}`)
    for (const name of to) this.#peer(`broadcast "${verb}" to "${name}"`, name)
  }

  #peer(action: Named, name: string): Peer {
    const { peers } = this.#driver.core
    const peer = peers.get(foldName(name))
    if (peer !== undefined) return peer
    const names = [...peers.keys()].slice(0, 20).join(', ')
    let why = `there is no such peer; the peers are ${names}`
    if (names === '') why = 'this node knows no peers yet; await ready() first'
    if (name === this.#self) why = 'a broadcast goes to others'
    throw invalid(`Cannot ${action}: ${why}`)
  }
}

/** The error of an action at a node or client that closes. */
export function closedError(action: string, name: string): ZmqnetError {
  return new ZmqnetError({ code: 'CLOSED', message: `Cannot ${action}: "${name}" is closing or closed` })
}

/** Tells the caller how far a body has come. A listener that throws harms nobody. */
export function reportProgress(event: Extract<CoreEvent, { kind: 'progress' }>): void {
  const { direction, bytes, totalBytes } = event
  const { order } = event.operation
  try {
    if (order instanceof Ticket) order.onProgress?.({ direction, bytes, totalBytes })
  } catch {
    // The operation has its own outcome.
  }
}

/** The call of another member for which a handler has made this operation through its context. */
export function servedCallOf({ order }: Operation): Call | undefined {
  return order instanceof Ticket ? order.servedCall : undefined
}

/** Who awaits the promise of a pending operation. */
export function awaitersOf({ order }: Operation): Promise<Awaiter[]> {
  return new Promise((found) => {
    if (!(order instanceof Ticket)) return found([])
    const watch = async (): Promise<BodyValue> => {
      const outcome = promiseOf(order)
      // V8 links the promise of the operation to this one in the first of these turns.
      await undefined
      await undefined
      found(awaiters())
      return await outcome
    }
    const { resolve } = order
    resolve(watch())
  })
}

/** The result of a broadcast as the API defines it. */
function resultOf(result: Broadcast, ms: number): BroadcastResult {
  const acked = result.acked.map(({ peer, body, ms: ackMs }) => {
    const decoded = decodeBody(body)
    return { peer, reply: decoded.ok ? decoded.value : undefined, ms: ackMs }
  })
  return { ok: result.isMet, expected: result.expected, acked, missing: result.missing, ms }
}

/** The signals that a call listens to. Throws ABORTED when one of them has aborted. */
export function signalsOf(
  action: Named,
  peer: string | undefined,
  { signal, handlerSignal }: InHandler & { readonly signal?: AbortSignal },
): readonly AbortSignal[] {
  if (signal === undefined && handlerSignal === undefined) return NO_SIGNALS
  const signals = [signal, handlerSignal].filter((each) => each !== undefined)
  const aborted = signals.find((each) => each.aborted)
  if (aborted !== undefined) throw abortedError(action, peer, { wasSent: false, reason: aborted.reason })
  return signals
}

interface Aborted {
  readonly wasSent: boolean
  /** The reason of the signal. */
  readonly reason: unknown
}

function abortedError(action: Named, peer: string | undefined, { wasSent, reason }: Aborted): ZmqnetError {
  const where = peer === undefined ? {} : { peer }
  const fate = wasSent ? ({ outcome: 'unknown', safeToRetry: false } as const) : {}
  const when = wasSent ? 'when it was on its way' : 'before it was sent'
  const message = `Cannot ${action}: the caller aborted it ${when}`
  return new ZmqnetError({ code: 'ABORTED', message, ...where, ...fate, cause: reason })
}

/** One operation of the user: the order for the core, and the promise that gets its outcome. */
class Ticket implements OutgoingRequest {
  readonly kind: OutgoingRequest['kind']
  readonly verb: string
  readonly peer: string | undefined
  headers: Uint8Array | undefined
  body = NO_BODY
  timeoutMs = 0
  retries = 0
  deadlineAt = 0
  /** The user allows a second run. With `idempotent`, the core itself sees to it. */
  isRepeatable = false
  idempotent = false
  isPatient = false
  isQueued = false
  wantsItems = false
  whenDown: WhenDown | undefined
  onlyAt: string | undefined
  behind: Incarnation | undefined
  servedCall: Call | undefined
  isOfClient = false
  onProgress: ((progress: Progress) => void) | undefined
  resolve!: (result: BodyValue) => void
  explain!: Explain
  /** Not set for one try of a call without `to`, which its owner counts as a whole. */
  meter: Meter | undefined
  /** Removes the listener from the signal, if there is one. */
  unlisten: (() => void) | undefined
  aborted: Aborted | undefined

  constructor(kind: OutgoingRequest['kind'], verb: string, peer: string | undefined) {
    this.kind = kind
    this.verb = verb
    this.peer = peer
  }

  /** Its name in an error. */
  toString(): string {
    const [action, word] =
      this.kind === 'request' ? [this.wantsItems ? 'stream' : 'call', 'on'] : [this.kind, 'to']
    return `${action} "${this.verb}"${this.peer === undefined ? '' : ` ${word} "${this.peer}"`}`
  }

  /** Checks and encodes the arguments of the user. Throws INVALID_ARGUMENT or TOO_LARGE. */
  fill(now: number, value: BodyValue, options: CallOptions & InHandler, limitBytes: number): void {
    checkVerb(this, this.verb)
    checkOptions(this, options)
    try {
      this.body = isUsersVerb(this.verb) ? encodeCopy(value) : encodeBody(value)
      if (options.headers !== undefined) this.headers = encodeHeaders(options.headers)
    } catch (cause) {
      throw invalid(`Cannot ${this}: ${isError(cause) ? cause.message : String(cause)}`, cause)
    }
    const { length } = this.body.bytes
    if (length > limitBytes) {
      const message = `Cannot ${this}: the body has ${length} bytes, the limit is ${limitBytes}`
      throw new ZmqnetError({ code: 'TOO_LARGE', safeToRetry: false, message })
    }
    const given =
      this.kind === 'send' ? { timeout: options.timeout ?? DEFAULT_SEND_TIMEOUT_MS, retries: 0 } : options
    const times = timesOf(
      now,
      given,
      this.kind === 'broadcast' ? BROADCAST_RETRY_POLICY : REQUEST_RETRY_POLICY,
    )
    this.timeoutMs = times.timeoutMs
    this.retries = times.retries
    this.deadlineAt = times.deadlineAt
    this.isRepeatable = options.idempotent === true
    this.idempotent = this.isRepeatable && options.routed?.isPinned !== false
    this.isQueued = options.routed !== undefined || options.isQueued === true
    this.isPatient = options.deadline !== undefined && options.timeout === undefined
    this.whenDown = options.whenDown
    this.onlyAt = options.onlyAt
    this.behind = options.behind
    this.servedCall = options.servedCall
    this.onProgress = options.onProgress
  }

  /** E5. What members ask each other for zmqnet's own features concerns one incarnation. */
  awaitsRestart(): boolean {
    return this.isOfClient || isUsersVerb(this.verb)
  }

  settle(outcome: OperationOutcome): void {
    const { operation, now } = outcome
    const ms = now - operation.startedAt
    this.unlisten?.()
    if (outcome.kind === 'failed') this.#failed(operation, outcome.failure, ms)
    else if (outcome.body === undefined) {
      this.meter?.succeeded(this.verb, undefined)
      this.resolve({ peer: this.peer, outcome: 'delivered', ms })
    } else {
      const decoded = decodeBody(outcome.body)
      if (decoded.ok) {
        this.meter?.succeeded(this.verb, ms)
        this.resolve(decoded.value)
      } else this.#unreadable(operation.to.peer, decoded.error)
    }
  }

  #failed({ to, attempt, earlierRuns }: Operation, failure: Failure, ms: number): void {
    const attempted = {
      action: this,
      peer: to.peer,
      attempts: attempt,
      bodyBytes: this.body.bytes.length,
      ms,
      isIdempotent: this.isRepeatable,
      mayHaveRunBefore: earlierRuns > 0,
      abortReason: this.aborted?.reason,
    }
    this.resolve(
      rejection(() => {
        const error = this.explain(errorOf(attempted, failure))
        this.meter?.failed(this.verb, error, ms)
        return error
      }),
    )
  }

  #unreadable(peer: string, why: string): void {
    const message = `Cannot read the reply of "${peer}" to "${this.verb}": ${why}`
    const details = { code: 'REJECTED', outcome: 'handled', safeToRetry: false, peer, message } as const
    this.meter?.failed(this.verb, details)
    this.resolve(rejection(() => new ZmqnetError(details)))
  }
}

let promising: Ticket | undefined

/** Makes the promise of a ticket. With a closure for each one, many requests take a tenth more CPU time. */
function promiseOf(ticket: Ticket): Promise<BodyValue> {
  promising = ticket
  return new Promise(keepResolve)
}

function keepResolve(resolve: Ticket['resolve']): void {
  if (promising !== undefined) promising.resolve = resolve
  promising = undefined
}
