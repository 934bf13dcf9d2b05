/**
 * Tracks a bridge's progress. The active instance sends it to the standbys in notices, so that a successor
 * neither loses nor duplicates messages, and can resume the session at the broker.
 */

import type { PeerView } from '../../../node/api/views.ts'
import type { Host, ReservedHandler } from '../../../node/host.ts'
import { type Item, MAX_TOPICS } from './backlog.ts'
import type { InboundDeps } from './inbound.ts'
import { digestOf } from './options.ts'
import { RetainedCounts } from './rollback-detector.ts'

const NOTICE_MS = 100
const HEARTBEAT_MS = 1000
/** Maximum assumed delay between a message reaching this node and reaching the active instance. */
const SLACK_MS = 5000
/** An instance that has sent no notice for this long no longer counts as active. */
const ACTIVE_TIMEOUT_MS = 3000
const PAGE_STREAMS = 1000
/** How long a successor waits for the last messages of its predecessor. */
export const HANDOVER_MS = 3000

/** Progress of the active instance. Times are sent as ages, because nodes share no clock. */
interface Notice {
  readonly clientId: string
  readonly syncedAgoMs: number
  /** Null when the broker has never had a session with this id. */
  readonly connectedAgoMs: number | null
  /** The rollback detector's count. */
  readonly count: number
  /** The highest settled sequence number, by publisher and topic. */
  readonly done: readonly (readonly [stream: string, seq: number])[]
}

/** The last notice received from another instance. */
interface LastNotice {
  readonly from: string
  readonly incarnation: number | undefined
  readonly clientId: string
  readonly at: number
}

/** State that survives when a bridge is closed and reopened on the same node. */
export interface Memory {
  clientId: string
  /** Everything that the mesh wrote before this time has reached the broker. */
  syncedAt: number
  /** When the broker last had the session. */
  connectedAt: number | undefined
  /** True if the broker lost the session before its expiry, until retained values are reconciled. */
  hasForgotten: boolean
  readonly counts: RetainedCounts
  /** Handles calls from other instances while the bridge is open. A verb's handler cannot be replaced. */
  answer?: ((body: unknown, from: string) => unknown) | undefined
}

const memories = new WeakMap<Host, Map<string, Memory>>()

export class BridgeCheckpoint {
  readonly memory: Memory
  /** True while this instance sends notices: from its first connection attempt until its loop ends. */
  isTelling = false
  isRunning = false
  /** True once another instance has disappeared during the lifetime of this one. */
  hasLostCopy = false
  onHeard = (): void => {}
  /** Called when a successor requests the session. It has the messages that arrived from `since` on. */
  onSuccessor = (_since: number): Promise<void> | undefined => undefined
  readonly #deps: InboundDeps
  readonly #verb: string
  readonly #since: number
  readonly #done = new Map<string, number>()
  readonly #unannounced = new Map<string, number>()
  /** Nodes that have received all notices so far. Any other node is sent all of `#done`. */
  readonly #upToDate = new Set<string>()
  /** When each other instance was first seen, by node name and incarnation. */
  #seenSince = new Map<string, number>()
  #lastNotice: LastNotice | undefined
  #notifiedAt = Number.NEGATIVE_INFINITY
  #notifiedCount = 0
  #stop = (): void => {}

  constructor(deps: InboundDeps) {
    const { host, settings, backlog } = deps
    const id = digestOf(`${host.network} ${settings.task}`)
    const known = memories.get(host) ?? new Map<string, Memory>()
    // MQTT requires every broker to accept ids of up to 23 letters and digits.
    const clientId = `zmqnet${id}`
    const fresh: Memory = {
      clientId,
      syncedAt: host.now,
      connectedAt: undefined,
      hasForgotten: false,
      counts: new RetainedCounts(),
    }
    this.memory = known.get(id) ?? fresh
    this.#verb = `zmqnet.bridge.${id}`
    if (!known.has(id)) host.handleReserved(this.#verb, handlerFor(fresh))
    memories.set(host, known.set(id, this.memory))
    this.#deps = deps
    this.#since = host.now
    backlog.onSettle = (item) => item.isResync || this.#unannounced.set(streamOf(item), item.seq)
  }

  /** True if another instance is active with a different client id, so this session will not be reused. */
  get isSessionSpare(): boolean {
    return this.#active !== undefined && this.#active.clientId !== this.memory.clientId
  }

  /** True if another instance is active. */
  get isRunningElsewhere(): boolean {
    return this.#active !== undefined
  }

  /** The other live nodes that have this bridge. */
  get others(): readonly string[] {
    return this.#instances.map(({ name }) => name)
  }

  /** Time from which another live instance also has the messages. Infinity if there is none. */
  get sharedSince(): number {
    this.#trackInstances(this.#deps.host.now)
    return Math.min(...this.#seenSince.values())
  }

  /** True if no other live node uses the session at the broker, or is about to. */
  get isVacant(): boolean {
    const { task } = this.#deps.settings
    const active = this.#active
    return !this.#live.some(
      ({ name, incarnation, announced }) =>
        (name === active?.from && incarnation === active.incarnation) ||
        Object(announced.tasks)[task] === true,
    )
  }

  get #live(): readonly PeerView[] {
    return this.#deps.host.peers().filter(({ state }) => state === 'alive' || state === 'suspect')
  }

  get #instances(): readonly PeerView[] {
    const { task } = this.#deps.settings
    return this.#live.filter(({ announced }) => Object.hasOwn(Object(announced.tasks), task))
  }

  get #active(): LastNotice | undefined {
    return this.#lastNotice !== undefined && this.#deps.host.now - this.#lastNotice.at < ACTIVE_TIMEOUT_MS
      ? this.#lastNotice
      : undefined
  }

  begin(): void {
    const { host } = this.#deps
    this.memory.answer = (body, from) => {
      if (typeof body === 'number') return this.onSuccessor(host.now - body)
      return isNotice(body) ? this.#onNotice(from, body) : undefined
    }
    this.#trackInstances(Number.NEGATIVE_INFINITY)
    this.#stop = host.every(NOTICE_MS, () => {
      this.#trackInstances(host.now)
      const isDue =
        this.#unannounced.size > 0 ||
        this.#notifiedCount !== this.memory.counts.last ||
        host.now - this.#notifiedAt >= HEARTBEAT_MS ||
        this.others.length > this.#upToDate.size
      if (this.isTelling && isDue) void this.notifyStandbys()
    })
  }

  end(): void {
    this.#stop()
    this.memory.answer = undefined
  }

  readonly isDelivered = (item: Item): boolean =>
    this.#done.size > 0 && !item.isResync && item.seq <= (this.#done.get(streamOf(item)) ?? 0)

  /** Updates the checkpoint. Call only while connected, after retained values were reconciled. */
  advance(): void {
    const { host, backlog } = this.#deps
    this.memory.connectedAt = host.now
    if (backlog.resyncTopics.size === 0) this.memory.syncedAt = backlog.doneBefore
  }

  /** Switches this instance to a new client id, and so to a separate session. */
  switchClientId(): void {
    const { name, incarnation, now } = this.#deps.host
    this.memory.clientId = `zmqnet${digestOf(`${this.memory.clientId} ${name} ${incarnation} ${now}`)}`
    this.memory.connectedAt = undefined
  }

  /**
   * Resolves when the last active instance has disconnected and reported its progress, and the standbys have
   * sent their older messages. Failed calls are ignored. Asks one at a time, because all share a client id.
   */
  async awaitPredecessors(): Promise<void> {
    const last = this.#active === undefined ? [] : [this.#active.from]
    const others = this.#instances.filter(({ state }) => state === 'alive').map(({ name }) => name)
    for (const name of new Set([...last, ...others]))
      await this.#call(name, this.#deps.host.now - this.#since)
  }

  async notifyStandbys(): Promise<void> {
    const { host, backlog } = this.#deps
    if (backlog.hasConsumer) this.advance()
    const { clientId, syncedAt, connectedAt } = this.memory
    const { now } = host
    const count = this.memory.counts.last
    const updates = [...this.#unannounced]
    this.#markDone(updates)
    this.#unannounced.clear()
    this.#notifiedAt = now
    this.#notifiedCount = count
    const connectedAgoMs = connectedAt === undefined ? null : now - connectedAt
    const calls: Promise<void>[] = []
    const { others } = this
    for (const name of this.#upToDate) if (!others.includes(name)) this.#upToDate.delete(name)
    for (const name of others) {
      // A node that was frozen or cut off needs the full state, or it would resend what it catches up on.
      const done = this.#upToDate.has(name) ? updates : [...this.#done]
      this.#upToDate.add(name)
      for (let start = 0; start === 0 || start < done.length; start += PAGE_STREAMS) {
        const page = done.slice(start, start + PAGE_STREAMS)
        calls.push(
          this.#call(name, { clientId, syncedAgoMs: now - syncedAt, connectedAgoMs, count, done: page }),
        )
      }
    }
    await Promise.all(calls)
  }

  #call(to: string, body: Notice | number): Promise<void> {
    const options = { to, timeout: HANDOVER_MS, retries: 0, idempotent: true, whenDown: 'fail' } as const
    return this.#deps.host.call(this.#verb, body, options).then(ignore, () => void this.#upToDate.delete(to))
  }

  #trackInstances(newSince: number): void {
    const ids = this.#instances.map(({ name, incarnation }) => `${name} ${incarnation}`)
    this.hasLostCopy ||= [...this.#seenSince.keys()].some((id) => !ids.includes(id))
    this.#seenSince = new Map(ids.map((id) => [id, this.#seenSince.get(id) ?? newSince]))
  }

  #markDone(done: Notice['done']): void {
    if (this.#done.size > MAX_TOPICS) this.#done.clear()
    for (const [stream, seq] of done) this.#done.set(stream, Math.max(seq, this.#done.get(stream) ?? 0))
  }

  #onNotice(from: string, { clientId, syncedAgoMs, connectedAgoMs, count, done }: Notice): void {
    const { host, backlog } = this.#deps
    const { now } = host
    const incarnation = host.peers().find(({ name }) => name === from)?.incarnation
    this.#lastNotice = { from, incarnation, clientId, at: now }
    this.#markDone(done)
    this.onHeard()
    if (this.isRunning) return
    const syncedAt = now - syncedAgoMs
    const connectedAt = connectedAgoMs === null ? undefined : now - connectedAgoMs
    Object.assign(this.memory, { clientId, syncedAt, connectedAt })
    this.memory.counts.note(count, now)
    const isDone = (item: Item): boolean => item.arrivedAt < syncedAt - SLACK_MS || this.isDelivered(item)
    while (backlog.first !== undefined && isDone(backlog.first)) backlog.drop()
  }
}

/** A separate function, so that the handler's closure does not keep a closed bridge in memory. */
function handlerFor(memory: Memory): ReservedHandler {
  return (body, { from }) => memory.answer?.(body, from)
}

function ignore(): void {}

function streamOf({ writer, topic }: Item): string {
  return `${writer} ${topic}`
}

function isNotice(body: unknown): body is Notice {
  const { clientId, syncedAgoMs, connectedAgoMs, count, done } = Object(body)
  return (
    typeof clientId === 'string' &&
    Number.isFinite(syncedAgoMs) &&
    (connectedAgoMs === null || Number.isFinite(connectedAgoMs)) &&
    Number.isSafeInteger(count) &&
    Array.isArray(done) &&
    done.every((pair) => typeof pair?.[0] === 'string' && Number.isFinite(pair[1]) && Array.isArray(pair))
  )
}
