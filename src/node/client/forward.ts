/**
 * The one way in which a client asks its node (H4). What certainly did not run, or may run twice, is repeated
 * at the next node within its deadline (N4). Otherwise the caller gets the error, in the words of the user.
 * The core itself waits for a node that restarts.
 */

import { merged } from '../../base/merged.ts'
import { isError } from '../../base/realm.ts'
import type { Peer } from '../../core/peers/peer.ts'
import { maxRuns, RECORD_BYTES, RETURN_MS } from '../../core/rpc/caller.ts'
import { decodeBody, Snapshot } from '../../core/wire/body.ts'
import { SKIP_VERB } from '../../core/wire/built-in-verbs.ts'
import { encodeHeaders, TURN_HEADER } from '../../core/wire/headers.ts'
import { isName } from '../../core/wire/names.ts'
import { type ErrorCode, type ErrorDetails, ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions } from '../api/messages.ts'
import { Backoff, pause } from '../async/waiting.ts'
import type { ClientRequest, Pinned } from '../calls/client-request.ts'
import { type InHandler, type Operations, signalsOf } from '../calls/operations.ts'
import {
  checkOptions,
  DEFAULT_SEND_TIMEOUT_MS,
  invalid,
  milliseconds,
  NO_OPTIONS,
  REQUEST_RETRY_POLICY,
  timesOf,
} from '../checks/options.ts'
import { encodeTurn } from '../client-sessions/reorder-buffer.ts'
import type { Driver } from '../runtime/driver.ts'
import { Backlog, type Waiting } from './backlog.ts'
import { changed, inUsersTerms } from './errors.ts'
import { OrderedQueue, type Slot, type Start } from './ordered-queue.ts'

/** The pauses before a request goes to the same node again. A move ends them. */
const FIRST_PAUSE_MS = 100
const LONGEST_PAUSE_MS = { forRestart: 400, otherwise: 1000 }
/** The errors of requests whose node went away. */
const LOST: readonly ErrorCode[] = ['NOT_SENT', 'PEER_DOWN', 'PEER_RESTARTED', 'REJECTED']
/** The limit for all that may wait here. A member has the same for its calls, and its publications. */
const MAX_QUEUED_BYTES = 1024 * 1024 * 1024

type Options = CallOptions & InHandler

/** What the forwarder needs from its client. */
export interface ForwardParts {
  readonly driver: Driver
  readonly operations: Operations
  /** The present node. */
  peer(): Peer
  /** One call to it, which may fail early when its address refuses connections. */
  call(verb: string, body: BodyValue, options: Options): Promise<BodyValue>
  /** This node has answered that it closes. */
  closes(peer: Peer): void
}

/** One request, through all its tries. */
interface Task {
  readonly request: ClientRequest
  readonly body: Snapshot
  readonly sizeBytes: number
  readonly startedAt: number
  readonly wholeMs: number
  options: Options
  /** How many nodes may have run it. */
  runs: number
  /** The last try: where it went, and its place behind others. */
  peer: Peer
  name: string
  start: Start | undefined
  isDirect: boolean
  backoff: Backoff | undefined
  /** That of a closing node. It stays the reason when no other node comes. */
  rejection: ZmqnetError | undefined
}

export class Forwarder {
  readonly #parts: ForwardParts
  readonly #peers = new WeakMap<Pinned, Peer>()
  readonly #pins = new WeakMap<Peer, Pinned>()
  readonly #queues = new Map<string, OrderedQueue>()
  readonly #backlog: Backlog
  readonly #counter = { next: 1 }
  #queuedBytes = 0
  #openCount = 0
  #refusal: ((action: string) => ZmqnetError) | undefined
  #isOver = false
  /** Aborts when the client moves or ends. */
  #change = new AbortController()

  constructor(parts: ForwardParts) {
    this.#parts = parts
    this.#backlog = new Backlog(parts)
  }

  /** Whether requests of the user wait for their outcome. */
  get hasOperations(): boolean {
    return this.#openCount > 0
  }

  /** From now on, new requests fail with this error: those of the user, or all, and then none is repeated. */
  refuse(makeError: (action: string) => ZmqnetError, whose: 'user' | 'all'): void {
    if (this.#isOver) return
    this.#refusal = makeError
    this.#isOver = whose === 'all'
    if (this.#isOver) this.moved()
  }

  moved(): void {
    this.#change.abort()
    this.#change = new AbortController()
  }

  pin(peer = this.#parts.peer()): Pinned {
    const known = this.#pins.get(peer)
    if (known !== undefined) return known
    const { self } = this.#parts.driver.core
    const pinned = { maxBodyBytes: () => Math.min(self.maxBodyBytes, peer.operations.maxBodyBytes) }
    this.#pins.set(peer, pinned)
    this.#peers.set(pinned, peer)
    return pinned
  }

  /** Resolves with the result of the node. The first try begins before this returns, if it has its turn. */
  async ask<Result = BodyValue>(request: ClientRequest): Promise<Result> {
    const task = this.#taskOf(request)
    const queue = request.queue === undefined ? undefined : this.#queueOf(request.queue)
    const slot = queue?.join(task.sizeBytes)
    this.#count(task, 1)
    let answer: BodyValue
    try {
      for (;;) {
        let error: ZmqnetError
        answer = undefined
        try {
          if (queue && slot) answer = await this.#inTurn(task, queue, slot)
          else answer = await (request.waitsForRoom === true ? this.#whenRoom(task) : this.#try(task))
          if (queue !== undefined) queue.movedAt = this.#parts.driver.now
          if (task.isDirect || request.isPlain === true) return answer
          request.onAnswer?.(answer)
          if (answer?.error === undefined) return answer?.result
          error = errorIn(answer.error, task)
        } catch (cause) {
          if (!(cause instanceof ZmqnetError)) throw cause
          error = task.isDirect ? cause : inUsersTerms(cause, request)
        } finally {
          request.afterTry?.()
        }
        const pauseMs = this.#pauseBeforeNext(task, error, answer !== undefined)
        if (pauseMs === undefined)
          throw honest(error.code === 'NOT_SENT' ? (task.rejection ?? error) : error, task.runs)
        if (slot !== undefined) queue?.again(slot)
        if (pauseMs > 0) await pause(this.#parts.driver, pauseMs, this.#change.signal, task.options.signal)
        if (request.retryOn === undefined) task.options = this.#withTimeLeft(task, task.startedAt)
      }
    } finally {
      this.#count(task, -1)
      this.#backlog.admit()
      if (queue && slot) this.#leave(task, { queue, slot }, answer === undefined)
    }
  }

  /** Throws for wrong arguments, and when the client closes. */
  #taskOf(request: ClientRequest): Task {
    const { action = `call "${request.verb}"`, options = NO_OPTIONS as Options, direct } = request
    checkOptions(action, options)
    if (this.#refusal !== undefined && (this.#isOver || request.isInner !== true)) throw this.#refusal(action)
    if (mayQueue(request) && this.#queuedBytes >= MAX_QUEUED_BYTES) {
      const message = `Cannot ${action}: ${MAX_QUEUED_BYTES} bytes wait for the node; make fewer at a time`
      throw new ZmqnetError({ code: 'QUEUE_FULL', message })
    }
    const peer = this.#parts.peer()
    const { now: startedAt } = this.#parts.driver
    const wholeMs =
      direct?.kind === 'send'
        ? milliseconds('timeout', options.timeout ?? DEFAULT_SEND_TIMEOUT_MS)
        : timesOf(0, options, REQUEST_RETRY_POLICY).deadlineAt
    const body = snapshotOf(action, request)
    // A call that may run twice has the same id at each node.
    const identified = request.isInner === true ? options : this.#parts.operations.identified(options)
    return {
      request,
      body,
      sizeBytes: RECORD_BYTES + body.body.bytes.length,
      startedAt,
      wholeMs,
      options: identified,
      runs: 0,
      backoff: undefined,
      rejection: undefined,
      peer,
      name: peer.link.name,
      start: undefined,
      isDirect: false,
    }
  }

  #count({ request, sizeBytes }: Task, change: 1 | -1): void {
    if (request.isInner !== true) this.#openCount += change
    if (mayQueue(request)) this.#queuedBytes += change * sizeBytes
  }

  #try(task: Task, start?: Start): Promise<BodyValue> {
    const { operations, call } = this.#parts
    const { verb, direct, node, bodyFor, breaksWithNode } = task.request
    const peer = (node && this.#peers.get(node)) ?? this.#parts.peer()
    const { name } = peer.link
    task.peer = peer
    task.name = name
    task.start = start
    // Before the first answer, the node is known only by its address. A node of 0.3 passes no message on.
    const mayBeIt =
      direct?.to === undefined || direct.to.name === name || (direct.kind === 'send' && !isName(name))
    task.isDirect = direct !== undefined && mayBeIt
    let options = start?.behind === undefined ? task.options : merged(task.options, { behind: start.behind })
    if (direct !== undefined && task.isDirect) {
      if (direct.to !== undefined) options = { ...options, onlyAt: direct.to.name }
      if (direct.kind === 'call') return call(direct.verb, task.body, options)
      const sent = operations.send(peer.name, direct.verb, task.body, options)
      return sent.then((receipt) => (isName(peer.name) ? receipt : { ...receipt, peer: peer.link.name }))
    }
    if (direct?.kind === 'send') options = asCall(options, task.wholeMs)
    if (start !== undefined) options = withTurn(options, start)
    if (task.request.waitsForRoom === true) options = Object.assign({ isQueued: true }, options)
    const body = direct?.to?.relay(valueIn(task.body)) ?? bodyFor?.(this.pin()) ?? task.body
    if (node === undefined && breaksWithNode !== true) return call(verb, body, options)
    return operations.call(peer.name, verb, body, merged(options, { whenDown: 'fail' }))
  }

  /** Makes a try when its queue allows it. A publication has no deadline while those before it succeed. */
  #inTurn(task: Task, queue: OrderedQueue, slot: Slot): Promise<BodyValue> {
    let begin = (start: Start): void => {
      tried = new Promise((resolve) => resolve(this.#try(task, start)))
    }
    let tried: Promise<BodyValue> | undefined
    queue.ready(slot, (start) => begin(start))
    return (
      tried ??
      this.#later(task, (given) => {
        begin = given
        return () => {
          slot.begin = undefined
        }
      })
    )
  }

  #whenRoom(task: Task): Promise<BodyValue> {
    const { sizeBytes } = task
    if (this.#backlog.mayBegin(sizeBytes)) return this.#try(task)
    return this.#later(task, (begin) => {
      const waiting: Waiting = { sizeBytes, begin }
      this.#backlog.add(waiting)
      return () => {
        waiting.begin = undefined
      }
    })
  }

  /** Makes a try when `enqueue` says so, with the time that is left. `enqueue` returns what withdraws it. */
  #later(task: Task, enqueue: (begin: (start?: Start) => void) => () => void): Promise<BodyValue> {
    const { driver } = this.#parts
    const { action = '', options: given, queue } = task.request
    const { signal } = task.options
    const giveUp = (): never => {
      signalsOf(action, undefined, { ...(signal && { signal }) })
      const message = `Cannot ${action}: what was before it did not reach "${task.name}" in time`
      throw new ZmqnetError({ code: 'NOT_SENT', peer: task.name, message })
    }
    const begin = async (start?: Start): Promise<BodyValue> => {
      const since = this.#dueAt(task) - task.wholeMs
      if (driver.now >= since + task.wholeMs) giveUp()
      task.options = this.#withTimeLeft(task, since)
      return await this.#try(task, start)
    }
    return new Promise((resolve, reject) => {
      const timer = given === undefined && queue !== undefined ? undefined : new AbortController()
      const withdraw = enqueue((start) => {
        timer?.abort(null)
        resolve(begin(start))
      })
      if (timer === undefined) return
      pause(driver, this.#dueAt(task) - driver.now, timer.signal, signal)
        .then(() => {
          if (timer.signal.aborted) return
          withdraw()
          giveUp()
        })
        .catch(reject)
    })
  }

  #queueOf(name: string): OrderedQueue {
    const incarnation = () => this.#parts.peer().link.session?.incarnation
    const queue = this.#queues.get(name) ?? new OrderedQueue(name, { incarnation, counter: this.#counter })
    this.#queues.set(name, queue)
    return queue
  }

  /** When the node may never have seen a request, it is told not to wait for it. */
  #leave(task: Task, { queue, slot }: { queue: OrderedQueue; slot: Slot }, hasFailed: boolean): void {
    const start = queue.leave(slot)
    if (queue.isEmpty) this.#queues.delete(task.request.queue as string)
    if (!hasFailed || start?.behind === undefined || task.isDirect) return
    const options = withTurn({ behind: start.behind }, start)
    this.#parts.operations.call(task.peer.name, SKIP_VERB, undefined, options).catch(() => {})
  }

  /** How long to wait before the next try; undefined when there is none. */
  #pauseBeforeNext(task: Task, error: ZmqnetError, isAnswer: boolean): number | undefined {
    const { request, options, peer, name, start } = task
    const isClosing = isAnswer && error.code === 'CLOSED'
    if (isClosing) this.#parts.closes(peer)
    if (request.node !== undefined || this.#isOver || options.signal?.aborted === true) return undefined
    const current = this.#parts.peer()
    const hasOtherNode = current !== peer || current.link.name !== name
    if (options.whenDown === 'fail' && error.code === 'REJECTED' && !hasOtherNode) return undefined
    const isLost = isClosing || (!isAnswer && LOST.includes(error.code))
    if (isLost && !didNotRun(error)) task.runs += 1
    const mayRepeat = isLost && mayRunAgain(error, task)
    const leftMs = this.#dueAt(task) - this.#parts.driver.now
    if (mayRepeat && (hasOtherNode || (start?.behind !== undefined && !isClosing)))
      return leftMs > 0 ? 0 : undefined
    const mayPass = mayRepeat
      ? isClosing || request.breaksWithNode === true
      : isAnswer && error.code === 'UNKNOWN_VERB'
    // The node holds too much for its clients, so the call waits here, as in a member (H6).
    const isNodeFull =
      request.waitsForRoom === true && !isAnswer && error.code === 'OVERLOADED' && didNotRun(error)
    const waits = isNodeFull || request.retryOn?.(error) === true
    if (!waits && !(mayPass && this.#awaitsRestart(task, error))) return undefined
    if (error.code === 'REJECTED') task.rejection = error
    task.backoff ??= new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS[waits ? 'otherwise' : 'forRestart'])
    const pauseMs = hasOtherNode ? 0 : task.backoff.next()
    return leftMs > pauseMs ? pauseMs : undefined
  }

  /** E5, where the core cannot wait: the node has answered, or the try must fail while the node is down. */
  #awaitsRestart({ request, options, peer }: Task, { code, peer: at }: ZmqnetError): boolean {
    const { now } = this.#parts.driver
    const { absence, restartedAt } = peer.operations
    if (options.whenDown === 'fail') return false
    if (code === 'UNKNOWN_VERB')
      return at === peer.link.name && request.queue === undefined && now < restartedAt + RETURN_MS
    return absence?.state !== 'left' || now < absence.since + RETURN_MS
  }

  #dueAt({ request, startedAt, wholeMs }: Task): number {
    if (request.retryOn !== undefined) return Number.POSITIVE_INFINITY
    const queue = request.options === undefined ? this.#queues.get(request.queue ?? '') : undefined
    return Math.max(startedAt, queue?.movedAt ?? startedAt) + wholeMs
  }

  #withTimeLeft(task: Task, since: number): Options {
    const leftMs = Math.max(1, since + task.wholeMs - this.#parts.driver.now)
    return merged(
      task.options,
      task.request.direct?.kind === 'send' ? { timeout: leftMs } : { deadline: leftMs },
    )
  }
}

function mayQueue({ queue, waitsForRoom }: ClientRequest): boolean {
  return queue !== undefined || waitsForRoom === true
}

/** For its node, the client is the caller that aborts what it has lost touch with. */
function errorIn(details: ErrorDetails, { options, name }: Task): ZmqnetError {
  if (details.code !== 'ABORTED' || options.signal?.aborted === true) return new ZmqnetError(details)
  const why = `"${name}" gave it up, because it closed or had no connection to this client`
  return new ZmqnetError({ ...details, message: details.message.replace(/the caller aborted it.*/, why) })
}

function valueIn({ body }: Snapshot): BodyValue {
  const decoded = decodeBody(body)
  return decoded.ok ? decoded.value : undefined
}

function snapshotOf(action: string, { body, direct, options }: ClientRequest): Snapshot {
  try {
    if (options?.headers !== undefined) encodeHeaders(options.headers)
    return new Snapshot(body)
  } catch (cause) {
    // The value of the user is the third item of each request that has one.
    let why = isError(cause) ? cause.message : String(cause)
    if (direct === undefined) why = why.replace(/ at \[2\]\.?(?=[\w[])/, ' at ').replace(/ at \[2\]$/, '')
    throw invalid(`Cannot ${action}: ${why}`, cause)
  }
}

/** The options of a message that the node passes on. */
function asCall({ timeout, ...options }: Options, wholeMs: number): Options {
  return merged(options, {
    timeout: Math.ceil(wholeMs / (REQUEST_RETRY_POLICY.retries + 1)),
    deadline: timeout ?? wholeMs,
  })
}

function withTurn(options: Options, start: Start): Options {
  return merged(options, { headers: merged(options.headers, { [TURN_HEADER]: encodeTurn(start) }) })
}

function mayRunAgain(error: ZmqnetError, { options, runs }: Task): boolean {
  if (didNotRun(error)) return true
  const { idempotent, retries = REQUEST_RETRY_POLICY.retries } = options
  return error.outcome === 'unknown' && idempotent === true && runs < maxRuns(retries)
}

function didNotRun({ outcome }: ZmqnetError): boolean {
  return outcome === 'not-sent' || outcome === 'rejected'
}

/** The last node knows nothing of what an earlier one may have run. */
function honest(error: ZmqnetError, runs: number): ZmqnetError {
  if (runs === 0 || !didNotRun(error)) return error
  const message = `${error.message}; an earlier node may have run it`
  return changed(error, { message, outcome: 'unknown', safeToRetry: true })
}
