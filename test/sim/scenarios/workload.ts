/**
 * A random workload for a simulated mesh. At random times, each node makes a call, a send or a broadcast. The
 * operations, handler runs and outcomes are recorded for the checkers. Each body carries its operation's id.
 */

import type { Random } from '../../../src/base/random.ts'
import type { ZmqnetError } from '../../../src/errors.ts'
import type { BodyValue, BroadcastResult, HandlerContext } from '../../../src/node/api/messages.ts'
import type { Node } from '../../../src/node/api/node.ts'
import { randomFor } from '../../../src/sim/seeds.ts'
import type { Simulation } from '../../../src/sim/simulate.ts'
import type { Asked, History, HistoryEntry, OperationKind, Settlement } from '../check/history.ts'

/** The verb that the workload handles and calls. */
const VERB = 'work'

/** How often each node's `pending` count is sampled. */
const SAMPLE_INTERVAL_MS = 1000

/** The rate and mix of a workload's operations. */
export interface WorkloadOptions {
  readonly seed: number
  /** The mean interval between two operations of one node, in milliseconds. Default 200. */
  readonly everyMs?: number
  /** The timeout of each attempt, in milliseconds. Default 400: short, so that there are many retries. */
  readonly timeoutMs?: number
  /** The number of attempts after the first. Default 3. */
  readonly retries?: number
  /** Maximum duration of a handler, in milliseconds. Default 600, so that some attempts time out. */
  readonly maxTakeMs?: number
  /** The fraction of requests and broadcasts that their caller aborts, 0 to 1. Default 0.05. */
  readonly aborts?: number
  /** The fraction of requests whose handler calls a third node before it replies, 0 to 1. Default 0.1. */
  readonly chains?: number
  /** The fraction of operations with a large body, 0 to 1. Default 0.05. */
  readonly larges?: number
  /** Maximum size of a large body, in bytes. Default 50,000, enough to be sent in a separate frame. */
  readonly maxBodyBytes?: number
  /** The number of concurrent requests that a node makes each time it makes a request. Default 1. */
  readonly burst?: number
  /** Maximum padding of a reply, in bytes. Default 0: a reply only identifies its operation and callee. */
  readonly maxAnswerBytes?: number
}

const DEFAULTS = {
  everyMs: 200,
  timeoutMs: 400,
  retries: 3,
  maxTakeMs: 600,
  aborts: 0.05,
  chains: 0.1,
  larges: 0.05,
  maxBodyBytes: 50_000,
  burst: 1,
  maxAnswerBytes: 0,
}

/** The body of an operation: instructions for the handler. */
interface Task {
  readonly id: string
  readonly takeMs: number
  readonly fails: boolean
  /** The node that the handler calls before it replies. */
  readonly via?: string
  readonly ballast?: Uint8Array
  /** The size of the reply's padding. */
  readonly answerBytes?: number
}

/** One planned operation. */
interface Plan extends Omit<Task, 'id'> {
  readonly operation: OperationKind
  readonly callees: readonly string[]
  readonly idempotent: boolean
  /** When the caller aborts the operation, in milliseconds after its start; Infinity for never. */
  readonly abortAfterMs: number
}

/** A node, or a handler context, which propagates its deadline to nested calls. */
type Caller = Pick<Node, 'call' | 'broadcast'>

/** Generates random operations and records their history. Pass `setup` to `simulate`, then call `start`. */
export class Workload {
  readonly #random: Random
  readonly #options: Required<WorkloadOptions>
  readonly #entries: HistoryEntry[] = []
  #simulation: Simulation | undefined
  #untilMs = 0
  #lastId = 0

  constructor(options: WorkloadOptions) {
    this.#options = { ...DEFAULTS, ...options }
    this.#random = randomFor(options.seed, 'workload')
  }

  /** Registers the workload's handler on a node. Pass it as the `setup` option of `simulate`. */
  readonly setup = (node: Node, name: string): void => {
    const { incarnation } = node
    node.handle(VERB, async (task: Task, context) => {
      const { id } = task
      const run = { id, callee: name, incarnation }
      this.#entries.push({ kind: 'handled', atMs: this.#now, ...run, caller: context.from })
      try {
        return await this.#work(task, context, name)
      } finally {
        this.#entries.push({ kind: 'finished', atMs: this.#now, ...run })
      }
    })
    void this.#followLinks(node, name)
  }

  /** Makes all nodes issue random operations for `forMs` of virtual time. */
  start(simulation: Simulation, forMs: number): void {
    this.#simulation = simulation
    this.#untilMs = simulation.now + forMs
    for (const name of simulation.names) this.#scheduleOperation(simulation, name)
    this.#scheduleSample(simulation)
  }

  /** Records each running node's current incarnation, view of its peers, transfers and `pending` count. */
  look(simulation: Simulation): void {
    this.#samplePending(simulation)
    for (const name of simulation.names.filter((member) => simulation.isUp(member))) {
      const node = simulation.node(name)
      const peers = node
        .peers()
        .map(({ name: peer, state, incarnation }) => ({ name: peer, state, incarnation }))
      const { incarnation } = node
      const { transfers } = node.status()
      this.#entries.push({ kind: 'saw', atMs: simulation.now, name, incarnation, peers, transfers })
    }
  }

  /** Returns the history recorded so far, for the checkers. */
  history(simulation: Simulation): History {
    const { names, incidents, disorders, remains, now } = simulation
    return { names, incidents, disorders, remains, entries: this.#entries, endMs: now }
  }

  get #now(): number {
    return this.#simulation?.now ?? 0
  }

  /** The body of the workload's handler. */
  async #work(task: Task, context: HandlerContext, name: string): Promise<BodyValue> {
    const { id, takeMs, fails, via, answerBytes } = task
    if (takeMs > 0) await this.#simulation?.sleep(takeMs, name)
    if (via !== undefined) await this.#callNested(context, name, via, id)
    if (fails) throw new Error('this work fails')
    if (answerBytes !== undefined) return { id, by: name, ballast: new Uint8Array(answerBytes) }
    return { id, by: name }
  }

  /** Records link changes, because message order is guaranteed only within one link. */
  async #followLinks(node: Node, name: string): Promise<void> {
    for await (const event of node.events()) {
      if (event.kind.startsWith('link:') && 'peer' in event) {
        this.#entries.push({ kind: 'link', atMs: this.#now, name, peer: event.peer })
      }
    }
  }

  #scheduleSample(simulation: Simulation): void {
    if (simulation.now > this.#untilMs) return
    this.#samplePending(simulation)
    simulation.after(SAMPLE_INTERVAL_MS, () => this.#scheduleSample(simulation))
  }

  #samplePending(simulation: Simulation): void {
    for (const name of simulation.names.filter((member) => simulation.isUp(member))) {
      const { pending } = simulation.node(name).status()
      this.#entries.push({ kind: 'counted', atMs: simulation.now, name, pending })
    }
  }

  #scheduleOperation(simulation: Simulation, name: string): void {
    const pauseMs = this.#random.below(2 * this.#options.everyMs + 1)
    if (simulation.now + pauseMs > this.#untilMs) return
    simulation.after(pauseMs, () => {
      const plan = this.#plan(simulation.names.filter((other) => other !== name))
      // User code runs in its node's process, so it is delayed while that is frozen, and dropped if it is
      // dead.
      for (let count = plan.operation === 'request' ? this.#options.burst : 1; count > 0; count -= 1)
        if (simulation.isUp(name)) simulation.after(0, () => void this.#perform(simulation, name, plan), name)
      this.#scheduleOperation(simulation, name)
    })
  }

  #plan(others: readonly string[]): Plan {
    const random = this.#random
    const { maxTakeMs, aborts, chains, larges, maxBodyBytes, maxAnswerBytes } = this.#options
    const one = others[random.below(others.length)] as string
    const another = others[random.below(others.length)] as string
    const kind = random.below(10)
    const operation = kind < 6 ? 'request' : kind < 8 ? 'send' : 'broadcast'
    return {
      operation,
      callees: operation === 'broadcast' ? others : [one],
      idempotent: operation === 'request' && random.below(4) === 0,
      abortAfterMs:
        random.next() < aborts && operation !== 'send' ? random.below(500) : Number.POSITIVE_INFINITY,
      takeMs: random.below(3) === 0 ? random.below(maxTakeMs + 1) : 0,
      fails: random.below(10) === 0,
      ...(random.next() < larges ? { ballast: new Uint8Array(random.below(maxBodyBytes)) } : {}),
      ...(maxAnswerBytes > 0 ? { answerBytes: random.below(maxAnswerBytes) } : {}),
      ...(random.next() < chains && operation === 'request' && one !== another ? { via: another } : {}),
    }
  }

  async #perform(simulation: Simulation, caller: string, plan: Plan): Promise<void> {
    if (!simulation.isUp(caller)) return
    const { operation, callees, idempotent, abortAfterMs, ...task } = plan
    const { timeoutMs, retries } = this.#options
    const wholeMs = operation === 'send' ? timeoutMs * 4 : timeoutMs * (retries + 1)
    this.#lastId += 1
    const id = `${caller}-${this.#lastId}`
    const node = simulation.node(caller)
    const deadlineMs = Math.min(wholeMs, abortAfterMs)
    const isLarge = task.ballast !== undefined
    const asked = { id, operation, caller, callees, idempotent, deadlineMs, wholeMs, isLarge }
    const abort = new AbortController()
    if (abortAfterMs < wholeMs) simulation.after(abortAfterMs, () => abort.abort(), caller)
    await this.#record(asked, () =>
      operation === 'send'
        ? sendOne(node, asked, { id, ...task }, wholeMs)
        : this.#call(node, asked, { id, ...task }, abort.signal),
    )
  }

  /** Calls a third node from a handler, within the time that remains of the handler's deadline. */
  async #callNested(context: HandlerContext, caller: string, via: string, id: string): Promise<void> {
    const { timeoutMs, retries } = this.#options
    // The handler of an idempotent request may run twice, so each nested call needs a new id.
    this.#lastId += 1
    const task = { id: `${id}-on-${this.#lastId}`, takeMs: 0, fails: false }
    const deadlineMs = Math.min(timeoutMs * (retries + 1), context.remainingMs)
    const request = {
      id: task.id,
      operation: 'request',
      caller,
      callees: [via],
      idempotent: false,
      deadlineMs,
    } as const
    await this.#record(request, () => this.#call(context, request, task, undefined))
  }

  /** Records the start of an operation and its outcome. */
  async #record(request: Omit<Asked, 'kind' | 'atMs'>, call: () => Promise<Settlement>): Promise<void> {
    this.#entries.push({ kind: 'asked', atMs: this.#now, ...request })
    const settlement = await call().catch(settlementOfError)
    this.#entries.push({ kind: 'settled', atMs: this.#now, id: request.id, settlement })
  }

  async #call(
    caller: Caller,
    request: Pick<Asked, 'operation' | 'callees' | 'idempotent'>,
    task: Task,
    signal: AbortSignal | undefined,
  ): Promise<Settlement> {
    const { timeoutMs: timeout, retries } = this.#options
    const options = { timeout, retries, ...(signal === undefined ? {} : { signal }) }
    if (request.operation === 'broadcast') return tallyOf(await caller.broadcast(VERB, task, options))
    const { callees, idempotent } = request
    const reply: BodyValue = await caller.call(VERB, task, { to: callees[0] ?? '', ...options, idempotent })
    return { kind: 'reply', id: reply.id, by: reply.by }
  }
}

async function sendOne(
  node: Node,
  { callees }: Pick<Asked, 'callees'>,
  task: Task,
  timeout: number,
): Promise<Settlement> {
  await node.send(VERB, task, { to: callees[0] ?? '', timeout })
  return { kind: 'receipt' }
}

function tallyOf({ ok, expected, acked, missing }: BroadcastResult): Settlement {
  return {
    kind: 'tally',
    ok,
    expected,
    acked: acked.map(({ peer, reply }) => ({ peer, id: reply.id })),
    missing: missing.map(({ peer, reason }) => ({ peer, reason })),
  }
}

function settlementOfError(error: unknown): Settlement {
  if ((error as Error)?.name !== 'ZmqnetError') {
    return {
      kind: 'error',
      code: 'UNKNOWN_ERROR',
      outcome: 'unknown',
      safeToRetry: false,
      text: String(error),
    }
  }
  const { code, outcome, safeToRetry, message } = error as ZmqnetError
  return { kind: 'error', code, outcome, safeToRetry, text: message }
}
