/**
 * LAN discovery for nodes and for `browse`. Connects the state machine (search.ts) to the sockets
 * (multicast.ts) and to the node. Interfaces come and go, so they are polled every few seconds.
 */

import { TimerTask } from '../base/deadlines.ts'
import { addressOf } from '../base/endpoint.ts'
import type { Random } from '../base/random.ts'
import type { ProtocolCore } from '../core/core.ts'
import type { Membership } from '../core/membership/membership.ts'
import { delay } from '../event-loop/real-timers.ts'
import type { LanNode, LanView as LanStatus } from './api.ts'
import { MulticastSockets } from './multicast.ts'
import {
  type Announcement,
  encodeAnnouncement,
  encodeAnswer,
  encodeBrowse,
  encodeQuestion,
  type LanPacket,
} from './packet.ts'
import { LanSearch, type LanSearchView } from './search.ts'

/** How often to check for added or removed interfaces. */
const CHECK_INTERVAL_MS = 5000
const MAX_BROWSED = 1024

export interface LanDeps {
  readonly driver: {
    readonly now: number
    readonly core: Pick<ProtocolCore, 'mesh'>
    schedule(task: TimerTask, dueAt: number): void
    learn(address: string, source: 'lan'): void
  }
  readonly random: Random
  readonly network: string
  /** The public key of the node; empty in a plain mesh. */
  readonly key: string
  /** The endpoint on which the node listens. */
  readonly bound: string
  /** Reports a discovery problem. */
  warn(text: string): void
  /** Called when an interface appears, because this machine's addresses may have changed. */
  moved(): Promise<void>
}

/** Starts LAN discovery. Called after the node has started joining its mesh. */
export function joinLan(deps: LanDeps): LanDiscovery {
  return new LanDiscovery(deps)
}

/** Queries the LAN for the nodes of all networks, like a DNS-SD browser, and collects the answers. */
export async function browseLan(waitMs: number): Promise<readonly LanNode[]> {
  const found = new Map<number, LanNode>()
  const collect = (packet: LanPacket, from: string): void => {
    if (packet.kind !== 'announcement' || found.size >= MAX_BROWSED) return
    const { name, network, incarnation } = packet.announcement
    // Prefer IPv4 addresses, which are easier to read and copy.
    if (found.has(incarnation) && from.includes(':')) return
    found.set(incarnation, { name, network, address: addressOf(endpointOf(packet.announcement, from)) })
  }
  const sockets = new MulticastSockets('tcp://*:0', { packet: collect })
  sockets.syncInterfaces()
  // Query twice, because a packet may be lost.
  for (let round = 0; round < 2; round += 1) {
    await sockets.send(encodeBrowse)
    await delay(waitMs / 2)
  }
  sockets.close()
  return [...found.values()]
}

/** LAN discovery for one node. */
export class LanDiscovery {
  readonly #deps: LanDeps
  readonly #view: LanSearchView
  readonly #search: LanSearch
  readonly #sockets: MulticastSockets
  readonly #task = new TimerTask(() => this.#wake())
  #heardAt: number | undefined
  #lastWarning = ''
  #isClosed = false

  constructor(deps: LanDeps) {
    const { driver, random, network, bound } = deps
    const view = new LocalLanView(deps)
    this.#deps = deps
    this.#view = view
    this.#sockets = new MulticastSockets(bound, {
      packet: (packet, from) => this.#receive(packet, from),
      failed: () => this.#warn(),
      recovered: () => this.#networkChanged(),
    })
    this.#search = new LanSearch(driver.now, view, random, {
      ask: () => void this.#sockets.send(() => encodeQuestion(network)),
      announce: (isForTool) =>
        void this.#sockets.send(({ address, addresses }) =>
          isForTool ? encodeAnswer(view.self, addresses) : encodeAnnouncement(view.self, address),
        ),
    })
    this.#wake()
  }

  get state(): LanStatus {
    const { addresses, problem } = this.#sockets
    const heardMs = this.#heardAt === undefined ? undefined : this.#deps.driver.now - this.#heardAt
    return { addresses, problem, heardMs }
  }

  /** True once the first query has had time to be answered. */
  get hasLooked(): boolean {
    return this.#search.hasFirstQueryElapsed
  }

  /** Announces that the node is leaving, and closes the sockets. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#deps.driver.schedule(this.#task, Number.POSITIVE_INFINITY)
    await this.#sockets.send(({ address }) => encodeAnnouncement(this.#view.self, address, true))
    this.#sockets.close()
  }

  #wake(): void {
    if (this.#sockets.syncInterfaces()) this.#networkChanged()
    this.#search.wake(this.#deps.driver.now)
    this.#warn()
    this.#schedule()
  }

  #networkChanged(): void {
    if (this.#isClosed) return
    this.#search.networkChanged(this.#deps.driver.now)
    this.#deps.moved().catch((error: unknown) => this.#deps.warn(String(error)))
    this.#schedule()
  }

  #warn(): void {
    const { problem } = this.#sockets
    if (problem !== '' && problem !== this.#lastWarning && !this.#isClosed) this.#deps.warn(problem)
    this.#lastWarning = problem
  }

  #schedule(): void {
    const { driver } = this.#deps
    driver.schedule(this.#task, Math.min(this.#search.deadline, driver.now + CHECK_INTERVAL_MS))
  }

  #receive(packet: LanPacket, from: string): void {
    // Packets still arrive while `close` sends its announcement. They must not reschedule the timer.
    if (this.#isClosed) return
    const { driver } = this.#deps
    const { incarnation } = this.#view.self
    if (packet.kind === 'announcement' && packet.announcement.incarnation !== incarnation)
      this.#heardAt = driver.now
    const found = this.#search.received(driver.now, packet)
    if (found !== undefined) driver.learn(endpointOf(found, from), 'lan')
    this.#schedule()
  }
}

/** A live view of this node and its mesh. */
class LocalLanView implements LanSearchView {
  readonly #deps: LanDeps
  readonly #port: number

  constructor(deps: LanDeps) {
    this.#deps = deps
    this.#port = Number(/\d+$/.exec(deps.bound)?.[0])
  }

  get self(): Announcement {
    const { name = '', incarnation = 0 } = this.#membership?.self ?? {}
    const { network, key } = this.#deps
    return { name, network, incarnation, hash: this.#membership?.hash ?? 0, port: this.#port, key }
  }

  get isAlone(): boolean {
    return this.#membership?.isAlone !== false
  }

  liveIncarnation(name: string): number | undefined {
    const membership = this.#membership
    return membership?.isLive(name) ? membership.members.get(name)?.card?.incarnation : undefined
  }

  get #membership(): Membership | undefined {
    return this.#deps.driver.core.mesh?.membership
  }
}

/**
 * Returns the endpoint at which to dial an announcement's sender. The host is the packet's source address.
 */
function endpointOf({ key, port }: Announcement, from: string): string {
  const host = from.includes(':') ? `[${from}]` : from
  return `${key === '' ? '' : `${key}@`}tcp://${host}:${port}`
}
