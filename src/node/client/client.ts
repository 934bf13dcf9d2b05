/**
 * The implementation of a client, which talks to one node without being a member. It uses the same core as a
 * node, with one link and no listening socket. Without the name of a node, it moves on to another member when
 * its node goes away (roaming.ts).
 */

import { Task } from '../../base/deadlines.ts'
import { addressOf, describeEndpoints, isLocal } from '../../base/endpoint.ts'
import { type Incarnation, newIncarnation } from '../../base/ids.ts'
import { splitKey } from '../../base/keys.ts'
import type { ClientSettings } from '../../config/settings.ts'
import type { CoreEvent } from '../../core/core.ts'
import type { Link } from '../../core/peers/links.ts'
import type { Peer } from '../../core/peers/peer.ts'
import { ECHO_VERB, RELAY_VERB, STATUS_VERB } from '../../core/wire/built-in-verbs.ts'
import { isName } from '../../core/wire/names.ts'
import { ZmqnetError } from '../../errors.ts'
import { watchAddresses } from '../address-watch.ts'
import type { BodyValue, BroadcastResult, CallOptions, Receipt, SendOptions } from '../api/messages.ts'
import type { Client, CloseOptions, MessageResult } from '../api/node.ts'
import type { NodeStatus } from '../api/views.ts'
import { GRACE_MS } from '../closing.ts'
import { Driver } from '../driver.ts'
import type { ClientHost, Pinned } from '../host.ts'
import { closedError, Operations, reportProgress } from '../operations.ts'
import { drainOf } from '../options.ts'
import { rejection } from '../rejection.ts'
import { Reporter } from '../reporter.ts'
import { pause } from '../waiting.ts'
import type { World } from '../world.ts'
import { changed, type Repeatable, repeating } from './forward.ts'
import { Roaming, SPREAD_MS } from './roaming.ts'

/**
 * A restarting node listens again within this time. When an address refuses connections for longer, no node
 * is there.
 */
const REFUSED_MS = 300
const CHECK_MS = 5

/** A client with what is not part of the public API: it is for features above the client. */
export interface RunningClient extends Client {
  readonly host: ClientHost
  /** The addresses of the node; undefined while the link is not open. */
  readonly openAddress: string | undefined
}

/** Starts a client. With a timeout, it rejects with NOT_SENT when the node is not reached in time. */
export async function startClient(settings: ClientSettings, world: World): Promise<RunningClient> {
  const client = new MeshClient(settings, world)
  if (settings.timeoutMs > 0) await client.contact(settings.timeoutMs)
  if (settings.spread === true) await client.spread()
  return client
}

class MeshClient implements RunningClient {
  /** The first node. Without a name, the peer is called by its addresses. */
  readonly #first: Peer
  readonly #firstAddress: string
  /** Undefined for a client that stays with the nodes that it named. */
  readonly #roaming: Roaming | undefined
  /** What waits for the next move, and what the features do before each move. */
  readonly #waiting = new Set<() => void>()
  readonly #leaves = new Set<() => void>()
  readonly #pinned = new WeakMap<Peer, Pinned>()
  #idCount = 0
  readonly name: string
  readonly incarnation: Incarnation
  readonly #world: World
  readonly #driver: Driver
  readonly #operations: Operations
  readonly #reporter: Reporter
  /** What the features do when the client closes. */
  readonly #ends = new Set<() => void>()
  readonly #work: (() => boolean)[] = []
  readonly #finishes: ((ms: number) => Promise<void> | void)[] = []
  #refusal: string | undefined
  /** Aborts when the address of the node has refused connections for a while. */
  #refused = new AbortController()
  readonly #refusing = new Task(() => this.#refused.abort())
  #isRefusing = false
  #onContact: (() => void) | undefined
  #closing: Promise<void> | undefined

  constructor(settings: ClientSettings, world: World) {
    const { target, network, tickMs, log, maxBodyBytes, maxPeerBytes, pace } = settings
    this.#world = world
    this.#firstAddress = describeEndpoints(target.addresses)
    // With 64 random bits, two clients never get the same name.
    const bits = [world.random.below(2 ** 32), world.random.below(2 ** 32)]
    const ending = bits.map((part) => part.toString(16).padStart(8, '0')).join('')
    const { security } = settings
    this.name = (security?.certificate.name ?? 'client-*').replace('*', ending)
    this.#driver = new Driver(
      world,
      {
        onEvent: (event) => this.#onEvent(event),
        onFault: (text) => this.#reporter.warn(text),
        onAllFailed: (reason) => this.#allFailed(reason),
      },
      security,
    )
    this.#operations = new Operations(this.#driver, this.name, (error) => this.#explain(error))
    this.#reporter = new Reporter({
      log,
      now: () => this.#driver.now,
      describe: (connection) => addressOf(this.#driver.transport.describe(connection)),
      onChange: () => {},
    })
    this.incarnation = newIncarnation(world.clock.wallNow(), world.random.below(2048))
    this.#driver.begin({
      self: { name: this.name, role: 'client', incarnation: this.incarnation, network, maxBodyBytes },
      target,
      tickMs,
      pace,
      maxPeerBytes,
      hasVerb: () => false,
    })
    this.#first = this.#driver.core.peers.get(target.name) as Peer
    this.#roaming = isName(target.name) || settings.move === false ? undefined : this.#roam(settings)
    if (!target.addresses.every((address) => isLocal(splitKey(address).endpoint)))
      watchAddresses(this.#driver, world)
  }

  #roam(settings: ClientSettings): Roaming {
    const leaving = (): void => {
      for (const leave of this.#leaves) leave()
    }
    const settled = (): void => {
      for (const end of this.#waiting) end()
    }
    const moved = (from: string): void => {
      this.#reporter.info(`${this.name} moves from ${from} to ${this.node}`)
      settled()
    }
    const parts = { driver: this.#driver, operations: this.#operations, random: this.#world.random }
    return new Roaming({ ...parts, settings, leaving, moved, settled }, this.#first)
  }

  #onEvent(event: CoreEvent): void {
    if (event.kind === 'progress') reportProgress(event)
    this.#roaming?.onEvent(event)
    // What happens to the other members that it dials, or has left, says nothing about its node.
    if ('link' in event && event.link !== this.#link) return
    if ('peer' in event && event.peer !== this.#peer.name) return
    // A node that closes may come back.
    if (event.kind === 'link-refused' && event.refuse.reason !== 'closing')
      this.#refusal = `${event.refuse.reason}: ${event.refuse.text}`
    if (event.kind === 'link-opened') this.#reached()
    this.#reporter.reportCore(event)
  }

  #allFailed(reason: string): void {
    if (reason !== 'refused' || this.#isRefusing || this.#link.problem?.text !== reason) return
    this.#isRefusing = true
    this.#driver.schedule(this.#refusing, this.#driver.now + REFUSED_MS)
  }

  get node(): string {
    return this.#link.name
  }

  get openAddress(): string | undefined {
    return this.#link.state === 'open' ? this.#address : undefined
  }

  /** Resolves when the node is connected for the first time. */
  contact(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const task = new Task(() => {
        const problem = this.#problem
        const message = `Cannot connect to "${this.node}" within ${timeoutMs} ms: ${problem}`
        const code = this.#refusal === undefined ? 'NOT_SENT' : 'REFUSED'
        const makeError = (): ZmqnetError => new ZmqnetError({ code, peer: this.node, message, problem })
        resolve(this.close({ drain: 0 }).then(() => rejection(makeError)))
      })
      this.#onContact = () => {
        this.#driver.schedule(task, Number.POSITIVE_INFINITY)
        resolve()
      }
      this.#driver.schedule(task, this.#driver.now + timeoutMs)
    })
  }

  /** Waits for the member that the client chooses, so that its subscriptions do not begin with a move. */
  async spread(): Promise<void> {
    if (this.#roaming?.isSpreading === true) await this.#pause(SPREAD_MS)
  }

  call(verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue> {
    if (this.#closing !== undefined)
      return Promise.reject(closedError(`call "${verb}" on "${this.node}"`, this.name))
    const start = (given: CallOptions | undefined): Promise<BodyValue> =>
      this.#attempt(given, (last) => this.#operations.call(this.#peer.name, verb, body, last))
    if (this.#roaming === undefined) return start(options)
    return this.#repeat(this.#roaming, { kind: 'call', verb, options: this.#identified(options), start })
  }

  send(verb: string, body?: BodyValue, options?: SendOptions): Promise<Receipt> {
    const start = async (given: SendOptions | undefined): Promise<Receipt> => {
      const { name, link } = this.#peer
      return { ...(await this.#operations.send(name, verb, body, given)), peer: link.name }
    }
    if (this.#roaming === undefined) return start(options)
    return this.#repeat(this.#roaming, {
      kind: 'send',
      verb,
      options: options === undefined ? {} : options,
      start,
    })
  }

  /** A call that may run twice has the same id at each node. */
  #identified(options: CallOptions = {}): CallOptions {
    if (options?.idempotent !== true || options.id !== undefined) return options
    this.#idCount += 1
    return { ...options, id: `${this.name}/${this.incarnation}/${this.#idCount}` }
  }

  #repeat(roaming: Roaming, operation: Repeatable): Promise<BodyValue> {
    return repeating({ roaming, now: () => this.#driver.now, pause: (ms) => this.#pause(ms) }, operation)
  }

  async message(body: BodyValue, options?: CallOptions): Promise<MessageResult> {
    const result: BroadcastResult = await this.call(RELAY_VERB, body, options)
    return { node: this.node, ...result }
  }

  async status(options?: CallOptions): Promise<NodeStatus> {
    return this.call(STATUS_VERB, undefined, options)
  }

  async ping(options?: CallOptions): Promise<number> {
    const startedAt = this.#world.clock.preciseNow()
    await this.call(ECHO_VERB, undefined, options)
    return this.#world.clock.preciseNow() - startedAt
  }

  get host(): ClientHost {
    const client = this
    return {
      get node() {
        return client.node
      },
      get now() {
        return client.#driver.now
      },
      get wallNow() {
        return client.#world.clock.wallNow()
      },
      name: this.name,
      isNamed: isName(this.#first.name),
      random: this.#world.random,
      incarnation: this.incarnation,
      // A feature may replace the method of the instance.
      call: MeshClient.prototype.call.bind(this),
      send: MeshClient.prototype.send.bind(this),
      every: (ms, run) => this.#every(ms, run),
      after: (ms, run) => this.#driver.after(ms, run),
      inNextTurn: (task) => this.#driver.inNextTurn(task),
      pin: () => this.#pin(),
      pause: (ms, ...signals) => (signals.length > 0 ? pause(this.#driver, ms, ...signals) : this.#pause(ms)),
      failed: (what, error) => this.#reporter.failed(what, error),
      lost: (kind, text) => this.#reporter.lost(kind, text),
      onClose: (end) => this.#ends.add(end),
      finishFirst: (hasWork) => this.#work.push(hasWork),
      afterDrain: (finish) => this.#finishes.push(finish),
      onLeave:
        this.#roaming &&
        ((leave) => {
          this.#leaves.add(leave)
          return () => this.#leaves.delete(leave)
        }),
    }
  }

  #pin(): Pinned {
    const peer = this.#peer
    const pinned = this.#pinned.get(peer) ?? {
      maxBodyBytes: () => Math.min(this.#driver.core.self.maxBodyBytes, peer.operations.maxBodyBytes),
      call: (verb, body, options) =>
        this.#operations.call(peer.name, verb, body, { ...options, whenDown: 'fail' }),
    }
    this.#pinned.set(peer, pinned)
    return pinned
  }

  #every(ms: number, run: () => void): () => void {
    const task = new Task(() => {
      this.#driver.schedule(task, this.#driver.now + ms)
      run()
    })
    this.#driver.schedule(task, this.#driver.now + ms)
    return () => this.#driver.schedule(task, Number.POSITIVE_INFINITY)
  }

  #pause(ms: number): Promise<void> {
    if (this.#closing !== undefined) return Promise.resolve()
    return new Promise((resolve) => {
      const end = (): void => {
        this.#waiting.delete(end)
        resolve()
      }
      this.#waiting.add(end)
      this.#driver.schedule(new Task(end), this.#driver.now + ms)
    })
  }

  async close(options: CloseOptions = {}): Promise<void> {
    const drainMs = drainOf(options)
    this.#closing ??= this.#close(drainMs)
    await this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(drainMs: number): Promise<void> {
    this.#roaming?.stop()
    for (const end of [...this.#ends, ...this.#waiting]) end()
    const dueAt = this.#driver.now + drainMs
    const closed = (action: string): ZmqnetError => closedError(action, this.name)
    this.#operations.refuse(closed, 'user')
    while (this.#driver.now < dueAt && this.#work.some((hasWork) => hasWork()))
      await new Promise<void>((resolve) => this.#driver.after(CHECK_MS, resolve))
    const finishing = this.#finishes.flatMap((finish) => finish(Math.min(GRACE_MS, drainMs)) ?? [])
    if (finishing.length > 0) await Promise.all(finishing)
    this.#operations.refuse(closed)
    await this.#driver.shutDown(dueAt)
    this.#reporter.end()
  }

  #reached(): void {
    this.#refusal = undefined
    this.#isRefusing = false
    this.#driver.schedule(this.#refusing, Number.POSITIVE_INFINITY)
    if (this.#refused.signal.aborted) this.#refused = new AbortController()
    this.#onContact?.()
  }

  /** Runs a call. With a single attempt, it does not wait for a node whose address refuses connections. */
  #attempt<T, O extends CallOptions | undefined>(options: O, run: (options: O) => Promise<T>): Promise<T> {
    if (options?.retries !== 0 || this.#link.state === 'open') return run(options)
    const refused = this.#refused.signal
    if (refused.aborted) return Promise.reject(this.#unreachable())
    const signals = options.signal === undefined ? [refused] : [refused, options.signal]
    return run({ ...options, signal: AbortSignal.any(signals) })
  }

  get #peer(): Peer {
    return this.#roaming?.current ?? this.#first
  }

  get #link(): Link {
    return this.#peer.link
  }

  get #address(): string {
    const { name, connection } = this.#peer
    return name === this.#first.name
      ? this.#firstAddress
      : addressOf(this.#driver.transport.describe(connection))
  }

  /** Why the node is not reached. It begins with the reason. */
  get #problem(): string {
    return this.#refusal ?? (this.#isRefusing ? 'refused' : (this.#link.problem?.text ?? 'no answer'))
  }

  #unreachable(cause?: ZmqnetError): ZmqnetError {
    const { node } = this
    const where = node === this.#address ? 'it' : this.#address
    const message = `Cannot reach "${node}": ${where} refuses connections`
    return new ZmqnetError({ code: 'NOT_SENT', peer: node, message, cause, problem: 'refused' })
  }

  /** Puts the name of a node into an error that has the addresses of the seeds. */
  #named(error: ZmqnetError): ZmqnetError {
    const { peer = '' } = error
    const name = this.#roaming?.nameOf(peer) ?? this.node
    if (name === peer) return error
    const message = error.message.replaceAll(`"${peer}"`, `"${name}"`)
    return changed(error, { message, peer: name })
  }

  /** Adds the reason to the error of a call that was never sent. */
  #explain(given: ZmqnetError): ZmqnetError {
    const error = this.#named(given)
    if (given.peer !== this.#peer.name) return error
    const { node } = this
    const { aborted, reason } = this.#refused.signal
    // Not when the signal of the caller aborted the call.
    if (aborted && error.code === 'ABORTED' && error.cause === reason) return this.#unreachable(error)
    if (error.code !== 'NOT_SENT' || this.#link.state === 'open') return error
    const problem = this.#problem
    const details = { peer: node, problem, cause: error }
    if (this.#refusal === undefined)
      return new ZmqnetError({ ...details, code: 'NOT_SENT', message: `${error.message}: ${problem}` })
    const message = `Cannot talk to "${node}": it refuses this client (${problem})`
    return new ZmqnetError({ ...details, code: 'REFUSED', message })
  }
}
