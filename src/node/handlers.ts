/**
 * Runs the user's handlers: finds the handler of a verb, passes the decoded body and the context, and reports
 * the result or the error to the core. The core handles deadlines, duplicates and refusals.
 */

import { assert } from '../base/assert.ts'
import { Task } from '../base/deadlines.ts'
import type { Core } from '../core/core.ts'
import type { AbortReason, Call, CallOutcome } from '../core/rpc/responder.ts'
import { decodeBody, encodeBody } from '../core/wire/body.ts'
import { RESERVED_PREFIX } from '../core/wire/built-in-verbs.ts'
import {
  CLIENT_HEADER,
  decodeHeaders,
  ID_HEADER,
  type MessageHeaders,
  NO_HEADERS,
  STREAM_HEADER,
} from '../core/wire/headers.ts'
import { MAX_TEXT_BYTES } from '../core/wire/limits.ts'
import type { Body } from '../core/wire/messages.ts'
import { ZmqnetError } from '../errors.ts'
import type {
  BodyValue,
  BroadcastOptions,
  BroadcastResult,
  CallOptions,
  Handler,
  HandlerContext,
  Receipt,
  Recipient,
  SendOptions,
  StreamOptions,
} from './api/messages.ts'
import { detached } from './detached.ts'
import type { Driver } from './driver.ts'
import type { Operations } from './operations.ts'
import {
  BROADCAST_EFFORT,
  checkVerb,
  DEFAULT_SEND_TIMEOUT_MS,
  type Effort,
  invalid,
  MAX_MS,
  REQUEST_EFFORT,
} from './options.ts'
import { packError } from './remote-error.ts'
import type { Reporter } from './reporter.ts'
import { type InnerContext, isStreamed, NO_INPUT, STREAMS } from './streaming.ts'
import type { Tally } from './tally.ts'

/**
 * How long handlers run before the event loop reads new messages, in milliseconds. Until messages are read,
 * they cannot expire or be cancelled, and heartbeats are late. A shorter time would cost throughput with fast
 * handlers.
 */
const SLICE_MS = 5
const LONG_MS = 2
/** A handler that runs on for so long after its signal is reported (V12). */
const OVERDUE_MS = 5000

/** What the handlers of one node need. */
export interface HandlersSettings {
  readonly driver: Driver
  readonly operations: Operations
  readonly reporter: Reporter
  /** A handler threw an error, or a one-way message had no handler. */
  readonly onFailure: (context: HandlerContext, error: unknown) => void
}

type Reason = AbortReason | 'unreachable'
type Failed = Extract<CallOutcome, { kind: 'failed' }>

/** The outcome of a one-way message, for which nobody waits. */
const NOTHING: CallOutcome = { kind: 'done', body: encodeBody(undefined) }

/**
 * A handler throws this to refuse a message before anything ran. So the caller may give the same work to
 * another node.
 */
export class Refusal extends Error {
  override readonly name = 'Refusal'
  readonly reason: 'overloaded' | 'bad-body' | 'not-allowed'

  constructor(reason: Refusal['reason'], message: string) {
    // Refusals are frequent under load, and their stack would show only zmqnet.
    const { stackTraceLimit } = Error
    Error.stackTraceLimit = 0
    super(message)
    Error.stackTraceLimit = stackTraceLimit
    this.reason = reason
  }
}

/** The context of a handler. The signal is created on first use, because most handlers do not need it. */
export class Context implements InnerContext {
  input: HandlerContext['input'] = NO_INPUT
  isStream = false
  readonly #settings: HandlersSettings
  readonly #call: Call
  readonly verb: string
  readonly kind: HandlerContext['kind']
  /** The core that gets the outcome. A node that lost its name has a new one meanwhile. */
  readonly core: Core
  #headers: MessageHeaders | undefined
  #streamHeader: string | undefined
  #abort: AbortController | undefined
  #abortReason: Reason | undefined
  /** Set while a handler of the user runs. */
  #tally: Tally | undefined
  #weight = 0
  #startedAt = 0

  constructor(settings: HandlersSettings, call: Call, verb: string, kind: HandlerContext['kind']) {
    this.#settings = settings
    this.core = settings.driver.core
    this.#call = call
    this.verb = verb
    this.kind = kind
  }

  get from(): string {
    return this.#call.caller.name
  }

  get headers(): MessageHeaders {
    return this.#headers ?? this.#readHeaders()
  }

  get streamHeader(): string | undefined {
    if (this.#headers === undefined) this.#readHeaders()
    return this.#streamHeader
  }

  /** Handlers may pass their headers on, and that of a stream would mislead the next call. */
  #readHeaders(): MessageHeaders {
    const { headers } = this.#call.message
    this.#headers = headers === undefined ? NO_HEADERS : decodeHeaders(headers)
    if (this.#headers[STREAM_HEADER] === undefined) return this.#headers
    const { [STREAM_HEADER]: ofStream, ...others } = this.#headers
    this.#streamHeader = ofStream
    this.#headers = Object.freeze(others)
    return this.#headers
  }

  get isConnected(): boolean {
    return this.#call.caller.connection !== undefined
  }

  get id(): string | undefined {
    return this.headers[ID_HEADER]
  }

  get client(): string | undefined {
    // A client could write anything there.
    return this.#call.caller.isClient ? undefined : this.headers[CLIENT_HEADER]
  }

  get isCutOff(): boolean {
    return this.#abortReason === 'closing'
  }

  get isFromClient(): boolean {
    return this.#call.caller.isClient
  }

  /** Whether the caller may use a verb at this node. */
  allows(verb: string): boolean {
    return this.#call.caller.allows(verb)
  }

  get attempt(): number {
    const { message } = this.#call
    return message.kind === 'request' ? message.attempt : 1
  }

  get remainingMs(): number {
    return Math.max(0, this.#call.deadlineAt - this.#settings.driver.now)
  }

  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController()
      if (this.#abortReason !== undefined) this.#abort.abort(abortError(this, this.#abortReason))
    }
    return this.#abort.signal
  }

  call(verb: string, body: BodyValue, options: CallOptions & Partial<Recipient> = {}): Promise<BodyValue> {
    return this.#settings.operations.call(options.to, verb, body, {
      ...options,
      ...(options.input === undefined ? this.#inherited(options, REQUEST_EFFORT) : this.#bounds(options)),
    })
  }

  stream(verb: string, body?: BodyValue, options: StreamOptions = {}): AsyncIterableIterator<BodyValue> {
    const { streaming } = this.#settings.operations
    assert(streaming !== undefined, 'a node has its features')
    return streaming.stream(verb, body, { ...options, ...this.#bounds(options) })
  }

  #bounds({ deadline = MAX_MS }: StreamOptions) {
    return { deadline: Math.max(1, Math.min(deadline, this.remainingMs)), handlerSignal: this.signal }
  }

  request(peer: string, verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue> {
    return this.call(verb, body, { ...options, to: String(peer) })
  }

  send(verb: string, body: BodyValue, options: SendOptions & Partial<Recipient> = {}): Promise<Receipt> {
    const { to, timeout = DEFAULT_SEND_TIMEOUT_MS } = options
    return this.#settings.operations.send(to, verb, body, {
      ...options,
      timeout: Math.max(1, Math.min(timeout, this.remainingMs)),
      handlerSignal: this.signal,
    })
  }

  broadcast(verb: string, body?: BodyValue, options: BroadcastOptions = {}): Promise<BroadcastResult> {
    return this.#settings.operations.broadcast(verb, body, {
      ...options,
      ...this.#inherited(options, BROADCAST_EFFORT),
    })
  }

  /** The same context with another verb and kind, for built-in handlers that call a handler of the user. */
  as(verb: string, kind: HandlerContext['kind']): Context {
    const inner = new Context(this.#settings, this.#call, verb, kind)
    this.signal.addEventListener('abort', () => inner.abort(this.#abortReason ?? 'cancelled'), { once: true })
    return inner
  }

  countBegin(tally: Tally): void {
    this.#tally = tally
    this.#weight = tally.begin()
    if (this.#weight > 0) this.#startedAt = this.#settings.driver.now
  }

  /** A message that was refused for lack of a place is tried elsewhere. */
  countEnd(end: 'done' | 'full' | 'HANDLER_FAILED' | 'REJECTED', error?: unknown): void {
    const tally = this.#tally
    if (tally === undefined) return
    this.#tally = undefined
    tally.running -= 1
    if (end === 'full') return
    const { driver } = this.#settings
    if (this.#weight > 0) tally.took(driver.now - this.#startedAt, this.#weight)
    if (end === 'done') tally.succeeded()
    else if (!this.#isStop(error)) tally.failed(driver.now, end, error)
  }

  abort(reason: Reason): void {
    this.#abortReason = reason
    this.#abort?.abort(abortError(this, reason))
  }

  /**
   * Reports an error that the handler threw. When a handler stops because its signal aborted, this is not a
   * failure; but a one-way message is then lost.
   */
  failed(error: unknown): void {
    if (this.kind === 'send' || !this.#isStop(error)) this.#settings.onFailure(this, error)
  }

  #isStop(error: unknown): boolean {
    const signal = this.#abort?.signal
    if (signal?.aborted !== true) return false
    // `fetch` rejects with the reason itself; timers and requests reject with an error whose cause it is.
    return error === signal.reason || (error instanceof Error && error.cause === signal.reason)
  }

  #inherited(options: Partial<Effort> & { readonly deadline?: number }, defaults: Effort) {
    // The options are checked by the call itself, which rejects instead of throwing.
    const { timeout = defaults.timeout, retries = defaults.retries } = options
    const wholeMs = options.deadline ?? timeout * (retries + 1)
    return {
      deadline: Math.max(1, Math.min(wholeMs, this.remainingMs)),
      handlerSignal: this.signal,
    }
  }
}

/** The handlers of one node. */
export class Handlers {
  readonly #settings: HandlersSettings
  readonly #handlers = new Map<string, Handler>()
  /** The built-in handlers by verb. All except `message` begin with RESERVED_PREFIX. */
  readonly #builtIn: Map<string, Handler>
  /** Whether a slice is running or scheduled. */
  #isRunning = false
  /** Whether the last slice took LONG_MS. Then more has arrived meanwhile. */
  #wasLong = false

  constructor(settings: HandlersSettings, builtIn: Map<string, Handler>) {
    this.#settings = settings
    this.#builtIn = builtIn
  }

  has(verb: string): boolean {
    return this.#handlers.has(verb) || this.#builtIn.has(verb)
  }

  get(verb: string): Handler | undefined {
    return this.#handlers.get(verb) ?? this.#builtIn.get(verb)
  }

  /** Sets a handler of the user. Throws INVALID_ARGUMENT when the verb is not allowed. */
  set(verb: string, handler: Handler): void {
    checkVerb(`handle ${JSON.stringify(verb)}`, verb)
    if (verb.startsWith(RESERVED_PREFIX)) {
      throw invalid(`Cannot handle "${verb}": verbs that begin with "${RESERVED_PREFIX}" are reserved`)
    }
    if (typeof handler !== 'function') throw invalid(`Cannot handle "${verb}": the handler is not a function`)
    this.#handlers.set(verb, handler)
  }

  /** Sets a built-in handler. */
  setReserved(verb: string, handler: Handler): void {
    assert(verb.startsWith(RESERVED_PREFIX), `our own verbs begin with "${RESERVED_PREFIX}"`)
    assert(!this.#builtIn.has(verb), `"${verb}" has one handler`)
    this.#builtIn.set(verb, handler)
  }

  /** The verbs with a handler of the user. */
  get verbs(): readonly string[] {
    return [...this.#handlers.keys()]
  }

  delete(verb: string): boolean {
    return this.#handlers.delete(verb)
  }

  /** Runs the handler of a call now, or in the next slice when handlers have already run for long enough. */
  call(call: Call): void {
    const { driver } = this.#settings
    if (call.isUrgent) this.#begin(call)
    else if (this.#isRunning || !driver.core.inbound.responder.hasNext) return
    // Otherwise, a chain of own calls would never let the sockets be read (V9). And calls for slow handlers
    // would wait unread, where their time is not counted (V8).
    else if (call.caller.isSelf || this.#wasLong) this.#runLater()
    else this.#runSlice(driver.handingOnSince)
  }

  /**
   * Runs the waiting handlers. When the time is over, the rest waits for the next slice, after new messages
   * were read.
   */
  #runSlice(since: number): void {
    const { driver } = this.#settings
    const { responder } = driver.core.inbound
    this.#isRunning = true
    for (let { now } = driver; now - since < SLICE_MS; { now } = driver) {
      const call = responder.next(now)
      if (call === undefined) break
      this.#begin(call)
    }
    this.#wasLong = driver.now - since >= LONG_MS
    this.#isRunning = false
    if (responder.hasNext) this.#runLater()
  }

  #runLater(): void {
    const { driver } = this.#settings
    this.#isRunning = true
    driver.inNextTurn(() => {
      this.#runSlice(driver.now)
      driver.afterCommand()
    })
  }

  /** Runs the handler of a call and reports its outcome to the core. */
  #begin(call: Call): void {
    const { message } = call
    const kind = message.kind === 'send' ? 'send' : message.requestKind === 'request' ? 'call' : 'broadcast'
    const context = new Context(this.#settings, call, message.verb, kind)
    call.ticket = context
    const { verb, body } = message
    const ofUser = this.#handlers.get(verb)
    const handler = ofUser ?? this.#builtIn.get(verb)
    if (handler === undefined) {
      this.#refuse(call, context, 'unknown-verb', `No handler for "${verb}"`)
      return
    }
    const decoded = decodeBody(body)
    if (!decoded.ok) {
      this.#refuse(call, context, 'bad-body', decoded.error)
      return
    }
    if (ofUser !== undefined) context.countBegin(this.#settings.operations.meter.ofHandler(verb))
    let result: BodyValue
    try {
      result = detached(handler, decoded.value, context)
      if (isThenable(result)) {
        this.#await(call, context, result)
        return
      }
    } catch (error) {
      this.#threw(call, context, error)
      return
    }
    this.#returned(call, context, result)
  }

  #await(call: Call, context: Context, result: PromiseLike<BodyValue>): void {
    settled(result).then(
      (value) => this.#returned(call, context, value),
      (error: unknown) => this.#threw(call, context, error),
    )
  }

  #end(call: Call, outcome: CallOutcome): void {
    const { driver } = this.#settings
    const { core, isCutOff } = call.ticket as Context
    // What it returns or throws now is not its result. The caller learns that this node stopped (E4).
    core.inbound.responder.finish(call, isCutOff ? undefined : outcome)
    driver.afterCommand()
  }

  /** No handler runs. The sender of a one-way message does not learn it, so this node reports it. */
  #refuse(call: Call, context: Context, reason: Failed['reason'], text: string): void {
    if (call.message.kind === 'send') context.failed(withoutStack(text))
    this.#end(call, { kind: 'failed', reason, code: '', text: text.slice(0, MAX_TEXT_BYTES) })
  }

  #returned(call: Call, context: Context, value: BodyValue): void {
    if (call.message.kind === 'send') {
      context.countEnd('done')
      this.#end(call, NOTHING)
      return
    }
    let body: Body
    try {
      if (isStreamed(value)) {
        if ('destroy' in value && typeof value.destroy === 'function') value.destroy()
        throw withoutStack(`"${context.verb}" ${STREAMS}`)
      }
      body = encodeBody(value)
      const limitBytes = Math.min(this.#settings.driver.core.self.maxBodyBytes, call.caller.maxBodyBytes)
      if (body.bytes.length > limitBytes)
        throw withoutStack(`Its reply has ${body.bytes.length} bytes, the limit is ${limitBytes}`)
    } catch (error) {
      this.#threw(call, context, error)
      return
    }
    context.countEnd('done')
    this.#end(call, { kind: 'done', body })
  }

  #threw(call: Call, context: Context, error: unknown): void {
    if (error instanceof Refusal) {
      context.countEnd(error.reason === 'overloaded' ? 'full' : 'REJECTED', error.message)
      this.#refuse(call, context, error.reason, error.message)
      return
    }
    context.countEnd('HANDLER_FAILED', error)
    context.failed(error)
    this.#end(call, { kind: 'failed', reason: 'handler-failed', ...packError(error) })
  }

  /** The core reports that nobody waits for a call any more, or that the node closes. */
  abort(call: Call, reason: AbortReason): void {
    const { ticket, caller, sequence, message } = call
    if (!(ticket instanceof Context)) return
    detached(() => ticket.abort(reason))
    if (call.isUrgent) return
    const { driver, reporter } = this.#settings
    const event = {
      kind: 'handler:overdue',
      verb: message.verb,
      from: caller.name,
      overdueMs: OVERDUE_MS,
    } as const
    const check = new Task(() => caller.pending.get(sequence) !== undefined && reporter.report(event))
    driver.schedule(check, driver.now + OVERDUE_MS)
  }
}

/**
 * Returns a native promise, which settles once and never throws, whatever the thenable of the handler does.
 */
function settled(result: PromiseLike<BodyValue>): Promise<BodyValue> {
  return new Promise((resolve) => resolve(result))
}

/** An error that is not caused by the handler's code. A stack would show only functions of zmqnet. */
function withoutStack(text: string): Error {
  const error = new Error(text)
  error.stack = `${error}`
  return error
}

function isThenable(value: unknown): value is PromiseLike<BodyValue> {
  return typeof value === 'object' && value !== null && 'then' in value && typeof value.then === 'function'
}

function abortError({ verb, from }: Context, reason: Reason): ZmqnetError {
  const why = {
    cancelled: 'its caller cancelled it',
    expired: 'its deadline passed',
    closing: 'this node is closing',
    unreachable: 'its caller is out of reach',
    orphaned: 'the process of its caller has ended',
  }
  return new ZmqnetError({
    code: reason === 'expired' ? 'EXPIRED' : reason === 'closing' ? 'CLOSED' : 'ABORTED',
    outcome: 'unknown',
    message: `"${verb}" of "${from}" was aborted: ${why[reason]}`,
  })
}
