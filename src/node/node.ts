/**
 * A member of the mesh: the API of api.ts on top of a driver. It adds promises, handlers, events, log lines
 * and an orderly end.
 */

import { Task } from '../base/deadlines.ts'
import { addressOf, parseAddress } from '../base/endpoint.ts'
import { type Incarnation, newIncarnation } from '../base/ids.ts'
import { splitKey } from '../base/keys.ts'
import type { Random } from '../base/random.ts'
import { misspelt } from '../base/spelling.ts'
import { foldName } from '../base/text.ts'
import type { LoadedPeer } from '../config/api.ts'
import { loadPeers } from '../config/config.ts'
import { formatDuration } from '../config/duration.ts'
import { followPeersFile } from '../config/peers-watch.ts'
import type { NodeSettings } from '../config/settings.ts'
import type { CoreEvent } from '../core/core.ts'
import { type Card, encodeCard } from '../core/membership/card.ts'
import { DEFAULT_FORGET_MS, type Listed } from '../core/membership/membership.ts'
import { FORGET_VERB, MESSAGE_VERB } from '../core/wire/built-in-verbs.ts'
import type { Refuse } from '../core/wire/messages.ts'
import { ZmqnetError } from '../errors.ts'
import type { LanConnection } from '../lan/sockets.ts'
import type { EventOf, ListenedKind, NodeEvent } from './api/events.ts'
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
} from './api/messages.ts'
import type { CloseOptions, Node } from './api/node.ts'
import type { NodeStatus, PeerView } from './api/views.ts'
import { builtInVerbs } from './built-in-verbs.ts'
import { Driver } from './driver.ts'
import { Handlers } from './handlers.ts'
import { closedError, type Observer, Operations, reportProgress } from './operations.ts'
import { drainOf, invalid, milliseconds, NO_OPTIONS } from './options.ts'
import { Readiness } from './readiness.ts'
import { Reporter } from './reporter.ts'
import { HANDLES, introducedViews, peerView, peerViews, seedViews, statusLine } from './views.ts'
import type { World } from './world.ts'

/** The version of zmqnet that a node reports to the others; the same as in package.json. */
export const VERSION = '0.3.0'

export const DEFAULT_READY_MS = 10_000
/** What `ready` does, for errors. */
const READY = 'get ready'
/** How often a node asks for its name again while another process has it. */
const NAME_AGAIN_MS = 1000
/** Some of the former peers are enough to learn that the name is free. */
const MAX_FORMER_PEERS = 16
const DAY_MS = 86_400_000
/** From this time before the end of an invitation, each day has a warning. */
const EXPIRY_WARNING_MS = 14 * DAY_MS
/** The features have this long when the node closes. Meanwhile, it still accepts new work. */
const MAX_END_MS = 1000
/** Changes within this time make one status line. */
const STATUS_DELAY_MS = 100

/** Starts a node: first it listens, then it dials. Throws ADDRESS_IN_USE, or CONFIG when it cannot listen. */
export async function startNode(settings: NodeSettings, world: World): Promise<RunningNode> {
  const node = new MeshNode(settings, world)
  await node.start()
  return node
}

/** A node with the methods that are not part of the public API. */
export interface RunningNode extends Node {
  /**
   * Replaces the members of the peers file while the node runs. New members are dialed, and
   * connections to removed members end.
   */
  applyPeers(peers: readonly LoadedPeer[]): void
  // The rest is for features above the node.
  /** Sets the handler of a reserved verb. Users cannot do this. */
  handleReserved(verb: string, handler: Handler): void
  /** The node's monotonic clock, in whole milliseconds. */
  readonly now: number
  readonly random: Random
  /** One entry of `peers()`, without the cost of all others. */
  peer(name: string): PeerView | undefined
  /** Sets who makes the calls that name no peer. */
  onCallAnyone(call: NonNullable<Operations['callAnyone']>): void
  /** Runs a function around each call, broadcast and one-way message of the user. */
  observe(observer: Observer): void
  /** Runs a task after the messages that have already arrived. It does not run when the node has closed. */
  inNextTurn(task: () => void): void
  /** Sets what the features do before the node says goodbye. It may take about `ms`. */
  onClosing(end: (ms: number) => Promise<void> | undefined): void
  /** The counters of the features. */
  readonly work: { handled: number; published: number }
  /** Emits an event and logs it. */
  report(event: NodeEvent): void
  /** Reports an error of the user's code. */
  handlerFailed(context: Pick<HandlerContext, 'verb' | 'from' | 'kind'>, error: unknown): void
}

/**
 * Sets the handler of a reserved verb for a feature above the node. The verb begins with "zmqnet.". Its calls
 * do not wait behind the users' handlers, so the handler must be quick. The package does not export this
 * function.
 */
export function handleReserved(node: Node, verb: string, handler: Handler): void {
  ;(node as RunningNode).handleReserved(verb, handler)
}

class MeshNode implements RunningNode {
  readonly name: string
  readonly work = { handled: 0, published: 0 }
  incarnation: Incarnation
  readonly #settings: NodeSettings
  readonly #world: World
  readonly #driver: Driver
  readonly #operations: Operations
  readonly #handlers: Handlers
  readonly #reporter: Reporter
  readonly #startedAt: number
  readonly #statusTask = new Task(() => this.#logStatus())
  readonly #readiness: Readiness
  /** Where it listens. */
  #address = ''
  #labels: Readonly<Record<string, string>>
  /** What this node tells all members, by key. */
  #announced: Readonly<Record<string, BodyValue>> = {}
  #isCardChanged = false
  /** Where peers reach this node. */
  #addresses: readonly string[] = []
  /** The name is taken, and this node waits before it asks again. */
  #isAsking = false
  /** The error of calls while another process has the name of this node. */
  #nameTaken: ((action: string) => ZmqnetError) | undefined
  /** The members that were known when the name was lost. They say when it is free. */
  #formerPeers: readonly string[] = []
  /** The members in the peers file that is in effect. */
  #listed: readonly LoadedPeer[]
  #closing: Promise<void> | undefined
  #endFeatures = (_ms: number): Promise<void> | undefined => undefined
  #endWatch = (): void => {}
  #lan: LanConnection | undefined

  constructor(settings: NodeSettings, world: World) {
    const { name, log } = settings
    this.name = name
    this.#settings = settings
    this.#world = world
    this.#listed = settings.peers
    this.#labels = settings.labels ?? {}
    this.incarnation = newIncarnation(world.clock.wallNow(), world.random.below(2048))
    this.#driver = new Driver(
      world,
      {
        onEvent: (event) => this.#onEvent(event),
        onFault: (text, isSearch) => this.#onFault(text, isSearch === true),
        onStranger: (connection) => {
          const text = 'not-proven: it has no invitation to this mesh'
          this.report({ kind: 'security:refused', party: undefined, connection, text })
        },
      },
      settings.security,
    )
    this.#startedAt = this.#driver.now
    this.#reporter = new Reporter({
      log,
      now: () => this.#driver.now,
      describe: (connection) => addressOf(this.#driver.transport.describe(connection)),
      onChange: () => this.#onChange(),
    })
    this.#operations = new Operations(this.#driver, name)
    this.#readiness = new Readiness({
      name,
      driver: this.#driver,
      isOnOneMachine: settings.isOnOneMachine === true,
      hasLooked: () => this.#lan?.hasLooked !== false,
    })
    const builtIn = builtInVerbs({
      status: () => this.status(),
      revoke: (name, statement) => this.#driver.revoke(name, statement),
      log: (text) => this.#reporter.info(text),
      forget: (member, isHereOnly) =>
        isHereOnly
          ? this.#forgetHere(member)
          : this.forget(member).then(
              () => true,
              (error: Error) => error.message,
            ),
      messageHandler: () => this.#handlers.get(MESSAGE_VERB),
    })
    const onFailure = (context: HandlerContext, error: unknown): void => this.handlerFailed(context, error)
    this.#handlers = new Handlers({ driver: this.#driver, operations: this.#operations, onFailure }, builtIn)
  }

  get address(): string {
    // Nobody can dial all interfaces.
    return parseAddress(this.#address).ok ? this.#address : addressOf(this.#addresses[0] ?? '')
  }

  async start(): Promise<void> {
    try {
      await this.#start()
    } catch (error) {
      // An open socket would keep the process running.
      await this.#driver.close()
      throw error
    }
  }

  async #start(): Promise<void> {
    const { name, network, bind, statusEveryMs } = this.#settings
    const own = this.#settings.peers.find((peer) => peer.name === name)
    let bound = ''
    try {
      bound = await this.#driver.transport.listen(bind, own && splitKey(own.address).endpoint)
      this.#address = addressOf(this.#keyed(bound))
    } catch (cause) {
      throw listenError(name, bind, cause)
    }
    this.#addresses = await this.#addressesOf(bound, own)
    this.#begin()
    if (this.#settings.discover === true) this.#lan = await this.#joinLan(bound, own)
    this.#reporter.info(
      `${name} listens on ${splitKey(this.#address).endpoint} in network ${network}, ` +
        `${this.#driver.core.peers.size} peers`,
    )
    this.#greetLog(own)
    this.#followPeersFile()
    if (this.#settings.isOpen === true) {
      const text =
        `${name} listens on ${this.#address} without an invitation: ` +
        'whoever reaches it can read everything and speak for anybody'
      this.#reporter.warn(text)
    }
    this.#driver.schedule(this.#statusTask, this.#driver.now + Math.min(STATUS_DELAY_MS, statusEveryMs))
    this.#checkCertificate()
    this.every(DAY_MS, () => this.#checkCertificate())
  }

  /** In secure mode, an address contains the key of its node. */
  #keyed(address: string): string {
    const { security } = this.#settings
    return security === undefined ? address : `${security.certificate.curveKey}@${splitKey(address).endpoint}`
  }

  #joinLan(bound: string, own: LoadedPeer | undefined): Promise<LanConnection> | undefined {
    const warn = (text: string): void => {
      const message = `cannot search everywhere in the local network: ${text}`
      this.#reporter.warn(message)
    }
    /** This machine has another address now. */
    const moved = async (): Promise<void> => {
      const addresses = await this.#addressesOf(bound, own)
      if (addresses.join() === this.#addresses.join()) return
      this.#addresses = addresses
      this.#changeCard()
    }
    const { network, security } = this.#settings
    const parts = {
      network,
      key: security?.certificate.curveKey ?? '',
      bound,
      random: this.#world.random,
      warn,
      moved,
    }
    return this.#world.joinLan?.({ driver: this.#driver, ...parts })
  }

  /** Enters the mesh. After the name was taken, this happens again, as another incarnation. */
  #begin(): void {
    const { name, network, tickMs, maxBodyBytes, maxPeerBytes, pace } = this.#settings
    const { seeds = [], forgetMs = DEFAULT_FORGET_MS } = this.#settings
    const { incarnation } = this
    const card = this.#cardWith({})
    const others = this.#listed.filter((peer) => peer.name !== name)
    this.#driver.begin({
      self: { name, role: 'node', incarnation, network, maxBodyBytes },
      membership: { card, seeds: [...seeds, ...this.#formerPeers], listed: listedOf(others), forgetMs },
      tickMs,
      pace,
      maxPeerBytes,
      hasVerb: (verb) => this.#handlers.has(verb),
    })
  }

  /**
   * Another process has the name, and started earlier (M5). One refusal is enough to leave the whole mesh.
   * After a second, the node asks again, until the other process has ended.
   */
  #lostName(by: string, { text, holder = '' }: Refuse): void {
    if (this.#closing !== undefined || this.#isAsking) return
    const where = holder === '' ? '' : ` at ${addressOf(holder)}`
    const { name, address } = this
    const message = `the name "${name}" of this node at ${address} belongs to another process${where}`
    if (this.#nameTaken === undefined)
      this.report({
        kind: 'name:taken',
        holder: addressOf(holder),
        text: `${message}, as ${by} says: ${text}`,
      })
    const help = 'end it, or give one of them another name'
    const makeError = (action: string): ZmqnetError =>
      new ZmqnetError({ code: 'NAME_TAKEN', message: `Cannot ${action}: ${message}; ${help}` })
    this.#nameTaken = makeError
    this.#isAsking = true
    this.#operations.refuse(makeError)
    this.#readiness.end(() => makeError(READY))
    const members = this.#driver.core.mesh?.membership.members.values() ?? []
    const known = [holder, ...[...members].flatMap(({ addresses }) => addresses)].filter(Boolean)
    if (known.length > 0) this.#formerPeers = known.slice(0, MAX_FORMER_PEERS)
    this.#driver.leave()
    const again = new Task(() => {
      if (this.#closing !== undefined) return
      this.#isAsking = false
      this.incarnation = newIncarnation(this.#world.clock.wallNow(), this.#world.random.below(2048))
      this.#begin()
    })
    this.#driver.schedule(again, this.#driver.now + NAME_AGAIN_MS)
  }

  /** A member accepts this node, so the name is free. */
  #hasName(): void {
    if (this.#nameTaken === undefined) return
    this.#nameTaken = undefined
    this.#operations.refuse(undefined)
    this.#reporter.info(`the name ${this.name} is free again: this node has joined`)
  }

  /** Where peers reach this node (D5). A socket that listens on all interfaces does not say it. */
  async #addressesOf(bound: string, listed: LoadedPeer | undefined): Promise<readonly string[]> {
    const { advertise, seeds = [], discover = false, isOnOneMachine } = this.#settings
    const own = listed && [listed.address]
    // The usual ports of this machine do not say where other machines reach it.
    const known = isOnOneMachine === true ? [] : seeds
    const addresses = advertise ?? own ?? (await this.#world.addressesOf?.(bound, known, discover)) ?? [bound]
    return addresses.map((address) => this.#keyed(address))
  }

  /** Says what a user may not expect: an unlisted name, or nobody to find. */
  #greetLog(own: LoadedPeer | undefined): void {
    const { peers, seeds = [], isOnOneMachine, isOpen, network, security } = this.#settings
    const names = peers.map((peer) => peer.name)
    if (own === undefined && names.length > 0) {
      const meant = misspelt(this.name, names)
      const hint = meant === undefined ? '' : `; did you mean "${meant}"?`
      this.#reporter.warn(`${this.name} joins, but is not in the peers list: ${names.join(', ')}${hint}`)
    }
    // Nodes of one machine find each other.
    const isFound = seeds.length > 0 && (isOnOneMachine !== true || isOpen !== true)
    if (names.every((name) => name === this.name) && !isFound) {
      const open = isOpen === true ? ' --insecure' : ''
      const access = security === undefined ? `--network ${network}${open}` : '--invite FILE'
      const address = addressOf(this.#addresses[0] ?? '')
      this.#reporter.info(`others can join with: zmqnet serve --seed ${address} ${access}`)
    }
    if (isOnOneMachine === true) this.#reporter.debug('it looks for other nodes on this machine')
  }

  /** This node in the list of members. It has no link to itself, so nothing is measured. */
  #ownView(): PeerView {
    const isSecure = this.#driver.credentials !== undefined
    return {
      name: this.name,
      address: this.address,
      addresses: this.#addresses.map(addressOf),
      handles: this.#handlers.verbs,
      announced: this.#announced,
      labels: this.#labels,
      version: VERSION,
      state: 'alive',
      busy: false,
      hung: false,
      link: 'open',
      problem: undefined,
      rttMs: undefined,
      incarnation: this.incarnation,
      lastSeenMs: 0,
      outages: { count: 0, longestMs: 0, totalMs: 0 },
      openMs: this.#driver.now - this.#startedAt,
      encrypted: isSecure,
      proven: isSecure,
    }
  }

  #followPeersFile(): void {
    const { peersPath: path, watch } = this.#settings
    if (path === undefined || watch === false) return
    this.#endWatch = followPeersFile({
      path,
      current: () => this.#listed,
      apply: (peers) => this.applyPeers(peers),
      onInvalid: (text) => this.report({ kind: 'peers:invalid', text }),
    })
  }

  reload(): void {
    if (this.#closing !== undefined) throw closedError(READY, this.name)
    const { peersPath } = this.#settings
    if (peersPath === undefined) {
      const message = `Cannot read the peers of "${this.name}" again: its list is not from a file`
      throw new ZmqnetError({ code: 'CONFIG', safeToRetry: false, message })
    }
    this.applyPeers(loadPeers(peersPath).peers)
  }

  applyPeers(peers: readonly LoadedPeer[]): void {
    this.#listed = peers
    this.#driver.setListed(listedOf(peers))
    this.report({ kind: 'peers:applied' })
  }

  handle(verb: string, handler: Handler): void {
    this.#handlers.set(verb, handler)
    try {
      this.announce(HANDLES, this.#handlers.verbs)
    } catch (error) {
      // Only a new verb can be one too many.
      this.#handlers.delete(verb)
      throw error
    }
  }

  handleReserved(verb: string, handler: Handler): void {
    this.#handlers.setReserved(verb, handler)
  }

  get now(): number {
    return this.#driver.now
  }

  get random(): Random {
    return this.#world.random
  }

  observe(observer: Observer): void {
    this.#operations.observe(observer)
  }

  onCallAnyone(call: NonNullable<Operations['callAnyone']>): void {
    this.#operations.callAnyone = call
  }

  onClosing(end: (ms: number) => Promise<void> | undefined): void {
    this.#endFeatures = end
  }

  inNextTurn(task: () => void): void {
    this.#driver.inNextTurn(task)
  }

  report(event: NodeEvent): void {
    this.#reporter.report(event)
  }

  handlerFailed({ verb, from, kind }: Pick<HandlerContext, 'verb' | 'from' | 'kind'>, error: unknown): void {
    this.report({ kind: 'handler:failed', verb, from, messageKind: kind, error })
  }

  unhandle(verb: string): boolean {
    const wasThere = this.#handlers.delete(verb)
    this.announce(HANDLES, this.#handlers.verbs)
    return wasThere
  }

  announce(key: string, value: BodyValue): void {
    const { [key]: _, ...others } = this.#announced
    const announced = value === undefined ? others : { ...others, [key]: value }
    this.#cardWith({ announced })
    this.#announced = announced
    this.#changeCard()
  }

  setLabels(labels: Readonly<Record<string, string>>): void {
    const copy = { ...labels }
    this.#cardWith({ labels: copy })
    this.#labels = copy
    this.#changeCard()
  }

  /** What this node says about itself. Throws INVALID_ARGUMENT when the others would refuse it. */
  #cardWith(change: Partial<Pick<Card, 'labels' | 'announced'>>): Card {
    const card = {
      name: this.name,
      incarnation: this.incarnation,
      revision: 1,
      addresses: this.#addresses,
      labels: this.#labels,
      version: VERSION,
      announced: this.#announced,
      pattern: this.#settings.pattern,
      ...change,
    }
    try {
      // The number of a later revision takes more bytes.
      encodeCard({ ...card, revision: Number.MAX_SAFE_INTEGER })
    } catch (error) {
      throw invalid((error as Error).message, error)
    }
    return card
  }

  /** All changes of one turn make one revision of the card. */
  #changeCard(): void {
    if (this.#isCardChanged || this.#closing !== undefined) return
    this.#isCardChanged = true
    this.#driver.inNextTurn(() => {
      this.#isCardChanged = false
      try {
        const change = { addresses: this.#addresses, labels: this.#labels, announced: this.#announced }
        this.#driver.core.mesh?.membership.change(this.#driver.now, change)
        this.#driver.afterCommand()
      } catch (error) {
        this.#reporter.warn(`The other members do not learn what changed: ${String(error)}`)
      }
    })
  }

  call(
    verb: string,
    body: BodyValue,
    options: CallOptions & Partial<Recipient> = NO_OPTIONS,
  ): Promise<BodyValue> {
    return this.#operations.call(options?.to, verb, body, options)
  }

  send(
    verb: string,
    body: BodyValue,
    options: SendOptions & Partial<Recipient> = NO_OPTIONS,
  ): Promise<Receipt> {
    return this.#operations.send(options?.to, verb, body, options)
  }

  broadcast(verb: string, body?: BodyValue, options?: BroadcastOptions): Promise<BroadcastResult> {
    return this.#operations.broadcast(verb, body, options)
  }

  events(): AsyncIterableIterator<NodeEvent> {
    return this.#reporter.events.read()
  }

  on<K extends ListenedKind>(kind: K, listener: (event: EventOf<K>) => void): () => void {
    return this.#reporter.events.on(kind, listener)
  }

  every(ms: number, run: () => unknown): () => void {
    const periodMs = milliseconds('ms', ms)
    if (typeof run !== 'function') throw invalid(`Cannot repeat a task: it is ${typeof run}, not a function`)
    const task = new Task(() => {
      if (this.#closing !== undefined) return
      this.#driver.schedule(task, this.#driver.now + periodMs)
      new Promise((resolve) => resolve(run())).catch((error: unknown) => {
        // Errors while the node closes are expected.
        if (this.#closing === undefined) this.#reporter.failed('a repeated task failed', error)
      })
    })
    this.#driver.schedule(task, this.#driver.now + periodMs)
    return () => this.#driver.schedule(task, Number.POSITIVE_INFINITY)
  }

  members(): readonly PeerView[] {
    return [this.#ownView(), ...this.peers()]
  }

  peers(): readonly PeerView[] {
    return peerViews(this.#driver.core, this.#driver.now)
  }

  peer(name: string): PeerView | undefined {
    return peerView(this.#driver.core, this.#driver.now, name)
  }

  status(): NodeStatus {
    return {
      name: this.name,
      problem: this.#nameTaken?.('join the mesh').message ?? '',
      timeMs: this.#world.clock.wallNow(),
      network: this.#settings.network,
      address: this.address,
      incarnation: this.incarnation,
      uptimeMs: this.#driver.now - this.#startedAt,
      peers: this.peers(),
      introduced: introducedViews(this.#driver.core),
      seeds: seedViews(this.#driver.core, this.#settings.isOnOneMachine === true),
      lan: this.#lan?.state,
      refused: this.#reporter.refusals(),
      events: this.#reporter.latest(),
      pending: this.#driver.core.pendingCount,
      transfers: this.#driver.core.transfers.count,
      counters: { ...this.#driver.counters, ...this.work },
    }
  }

  async forget(given: string): Promise<void> {
    const name = foldName(given)
    const own = this.#forgetHere(name)
    if (typeof own === 'string') throw invalid(`Cannot forget a member: ${own}`)
    const { acked, missing } = await this.broadcast(FORGET_VERB, name)
    const refused = acked.find(({ reply }) => typeof reply === 'string')
    if (refused !== undefined) throw invalid(`${refused.peer} cannot forget a member: ${refused.reply}`)
    const silent = missing.filter(({ reason }) => reason !== 'dead').map(({ peer }) => peer)
    if (silent.length > 0) {
      const message = `Not all members have confirmed that they forget "${name}": ${silent.join(', ')}`
      throw new ZmqnetError({ code: 'TIMEOUT', safeToRetry: true, message })
    }
    if (!own && acked.every(({ reply }) => reply === false))
      throw invalid(`Cannot forget "${name}": no member has this name`)
  }

  /** Returns whether the member was known, or why it stays. */
  #forgetHere(name: string): boolean | string {
    const { membership } = this.#driver.core.mesh ?? {}
    const isKnown = membership?.members.has(name) === true || membership?.introduced.has(name) === true
    const refusal = membership?.forget(this.#driver.now, name)
    this.#driver.afterCommand()
    return refusal ?? isKnown
  }

  async ready(timeout = DEFAULT_READY_MS): Promise<void> {
    const timeoutMs = milliseconds('timeout', timeout)
    if (this.#closing !== undefined) throw closedError(READY, this.name)
    if (this.#nameTaken !== undefined) throw this.#nameTaken(READY)
    await this.#readiness.wait(timeoutMs)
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
    this.#reporter.info(`${this.name} is closing`)
    this.#endWatch()
    const dueAt = this.now + drainMs
    const end = this.#endFeatures(Math.min(drainMs / 2, MAX_END_MS))
    if (end !== undefined) await end
    this.#operations.refuse((action) => closedError(action, this.name))
    this.#readiness.end(() => closedError(READY, this.name))
    this.#driver.schedule(this.#statusTask, Number.POSITIVE_INFINITY)
    const [cutOff] = await Promise.all([this.#driver.shutDown(dueAt - this.now), this.#lan?.close()])
    if (cutOff > 0)
      this.#reporter.warn(`Handlers that still ran after ${drainMs} ms and were cut off: ${cutOff}`)
    this.#reporter.info(`${this.name} is closed: ${statusLine(this.status())}`)
    this.#reporter.end()
  }

  #onEvent(event: CoreEvent): void {
    switch (event.kind) {
      case 'call':
        this.#handlers.call(event.call)
        return
      case 'call-aborted':
        this.#handlers.abort(event.call, event.reason)
        return
      case 'progress':
        reportProgress(event)
        return
      case 'link-refused':
        if (event.refuse.reason === 'name-taken') this.#lostName(event.link.peer, event.refuse)
        break
      case 'link-opened':
        this.#hasName()
        break
      case 'revocations-changed':
        this.#saveRevocations()
        return
      case 'seed-failed':
        this.#onFault(`seed ${event.address}: ${event.problem}`, true)
        return
      default:
    }
    this.#reporter.reportCore(event)
  }

  #onFault(text: string, isSearch: boolean): void {
    const { isOnOneMachine, discover } = this.#settings
    // Any program may listen on the ports of this machine where nodes look for each other, and anybody may
    // send records in the local network.
    if (isSearch && (isOnOneMachine === true || discover === true)) this.#reporter.debug(text)
    else this.#reporter.warn(text)
  }

  #saveRevocations(): void {
    const { credentials } = this.#driver
    try {
      if (credentials !== undefined) this.#settings.security?.save(credentials)
    } catch (error) {
      const text = `${this.name} cannot keep revocations for its next start: ${String(error)}`
      this.#reporter.warn(text)
    }
  }

  /** Warns while there is time to invite this node again. */
  #checkCertificate(): void {
    const { credentials } = this.#driver
    const { until = Number.POSITIVE_INFINITY, name } = credentials?.own ?? {}
    const leftMs = until - this.#world.clock.wallNow()
    if (leftMs >= EXPIRY_WARNING_MS) return
    const when = leftMs > 0 ? `expires in ${formatDuration(leftMs)}` : 'has expired'
    const text = `the invitation of ${this.name} ${when}: make a new one with zmqnet keys invite '${name}'`
    this.#reporter.warn(text)
  }

  #onChange(): void {
    if (this.#closing === undefined)
      this.#driver.schedule(this.#statusTask, this.#driver.now + STATUS_DELAY_MS)
  }

  #logStatus(): void {
    this.#reporter.info(statusLine(this.status()))
    this.#driver.schedule(this.#statusTask, this.#driver.now + this.#settings.statusEveryMs)
  }
}

function listenError(name: string, bind: string, cause: unknown): ZmqnetError {
  const { code, message = String(cause) } = Object(cause) as Partial<NodeJS.ErrnoException>
  const isTaken = code === 'EADDRINUSE'
  let why = isTaken ? 'the address is in use' : message
  if (code === 'EADDRNOTAVAIL')
    why =
      'this machine does not have this address; listen on another one, such as bind: "*:7001" (serve --bind)'
  return new ZmqnetError({
    code: isTaken ? 'ADDRESS_IN_USE' : 'CONFIG',
    safeToRetry: isTaken,
    message: `Cannot start "${name}" on ${addressOf(bind)}: ${why}`,
    cause,
  })
}

function listedOf(peers: readonly LoadedPeer[]): readonly Listed[] {
  return peers.map(({ name, address }) => ({ name, addresses: [address] }))
}
