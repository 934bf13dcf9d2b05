/**
 * The sockets for the search in the local network: one for each interface and each version of IP, because a
 * multicast socket sends on one interface only. Interfaces come and go, so they are checked every few
 * seconds. No default route is needed. `lan/search.ts` decides what to send, and when.
 */

import { createSocket, type Socket } from 'node:dgram'
import { networkInterfaces } from 'node:os'
import { Task } from '../base/deadlines.ts'
import { addressOf } from '../base/endpoint.ts'
import type { Random } from '../base/random.ts'
import type { Core } from '../core/core.ts'
import type { Membership } from '../core/membership/membership.ts'
import type { LanNode, LanView as LanStatus } from './api.ts'
import {
  type Announcement,
  encodeAnnouncement,
  encodeBrowse,
  encodeQuestion,
  type LanPacket,
  readLanPacket,
} from './packet.ts'
import { LanSearch, type LanView } from './search.ts'

const PORT = 5353
const GROUP = { IPv4: '224.0.0.251', IPv6: 'ff02::fb' } as const
/** Interfaces that come or go are noticed after this time. */
const CHECK_MS = 5000
/** A machine with many containers has many interfaces. */
const MAX_INTERFACES = 16
const MAX_BROWSED = 1024
/** The packet says that it was not forwarded by a router (RFC 6762, section 11). */
const HOPS = 255

/** What the search needs from its node. */
export interface LanParts {
  readonly driver: {
    readonly now: number
    readonly core: Pick<Core, 'mesh'>
    schedule(task: Task, dueAt: number): void
    learn(address: string, source: 'lan'): void
  }
  readonly random: Random
  readonly network: string
  /** The public key of the node; empty in a plain mesh. */
  readonly key: string
  /** The endpoint on which the node listens. */
  readonly bound: string
  /** Reports why it cannot search. */
  warn(text: string): void
  /** An interface came, so the addresses of this machine may have changed. */
  moved(): Promise<void>
}

/** The search of one node. */
export interface LanConnection {
  readonly state: LanStatus
  /** Whether a node that is still alone has had time to hear an answer. */
  readonly hasLooked: boolean
  /** Tells others that the node leaves, and closes the sockets. */
  close(): Promise<void>
}

/** Begins to search, when the node is in its mesh. */
export function joinLan(parts: LanParts): LanConnection {
  return new Lan(parts)
}

/** Asks the local network for the nodes of all networks, as tools do, and collects the answers. */
export async function browseLan(waitMs: number): Promise<readonly LanNode[]> {
  const found = new Map<number, LanNode>()
  const sockets = new LanSockets('tcp://*:0', (packet, from) => {
    if (packet.kind !== 'announcement' || found.size >= MAX_BROWSED) return
    const { name, network, incarnation } = packet.announcement
    // An address of IPv4 is easier to read and to copy.
    if (found.has(incarnation) && from.includes(':')) return
    found.set(incarnation, { name, network, address: addressOf(endpointOf(packet.announcement, from)) })
  })
  sockets.follow()
  // A packet may be lost.
  for (let round = 0; round < 2; round += 1) {
    await sockets.send(encodeBrowse)
    await new Promise((resolve) => setTimeout(resolve, waitMs / 2))
  }
  sockets.close()
  return [...found.values()]
}

/** One way into a local network: an interface with an address. */
interface Way {
  readonly family: 'IPv4' | 'IPv6'
  readonly interfaceName: string
  readonly address: string
}

class Lan implements LanConnection {
  readonly #parts: LanParts
  readonly #view: LanView
  readonly #search: LanSearch
  readonly #sockets: LanSockets
  readonly #task = new Task(() => this.#wake())
  #heardAt: number | undefined

  constructor(parts: LanParts) {
    const { driver, random, network, bound } = parts
    const view = new OwnView(parts)
    this.#parts = parts
    this.#view = view
    this.#sockets = new LanSockets(bound, (packet, from) => this.#receive(packet, from))
    this.#search = new LanSearch(driver.now, view, random, {
      ask: () => void this.#sockets.send(() => encodeQuestion(network)),
      announce: () => void this.#sockets.send(({ address }) => encodeAnnouncement(view.self, address)),
    })
    this.#wake()
  }

  get state(): LanStatus {
    const { addresses, problem } = this.#sockets
    const heardMs = this.#heardAt === undefined ? undefined : this.#parts.driver.now - this.#heardAt
    return { addresses, problem, heardMs }
  }

  get hasLooked(): boolean {
    return this.#search.hasLooked
  }

  async close(): Promise<void> {
    this.#parts.driver.schedule(this.#task, Number.POSITIVE_INFINITY)
    await this.#sockets.send(({ address }) => encodeAnnouncement(this.#view.self, address, true))
    this.#sockets.close()
  }

  #wake(): void {
    const { now } = this.#parts.driver
    if (this.#sockets.follow()) {
      this.#search.networkChanged(now)
      void this.#parts.moved()
    }
    this.#search.wake(now)
    if (this.#sockets.problem !== '') this.#parts.warn(this.#sockets.problem)
    this.#plan()
  }

  #plan(): void {
    const { driver } = this.#parts
    driver.schedule(this.#task, Math.min(this.#search.deadline, driver.now + CHECK_MS))
  }

  #receive(packet: LanPacket, from: string): void {
    const { driver } = this.#parts
    const { incarnation } = this.#view.self
    if (packet.kind === 'announcement' && packet.announcement.incarnation !== incarnation)
      this.#heardAt = driver.now
    const found = this.#search.received(driver.now, packet)
    if (found !== undefined) driver.learn(endpointOf(found, from), 'lan')
    this.#plan()
  }
}

/** This node and its mesh, as they are at any time. */
class OwnView implements LanView {
  readonly #parts: LanParts
  readonly #port: number

  constructor(parts: LanParts) {
    this.#parts = parts
    this.#port = Number(/\d+$/.exec(parts.bound)?.[0])
  }

  get self(): Announcement {
    const { name = '', incarnation = 0 } = this.#membership?.self ?? {}
    const { network, key } = this.#parts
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
    return this.#parts.driver.core.mesh?.membership
  }
}

/** Where the sender of an announcement is dialed: at the address from which the packet came. */
function endpointOf({ key, port }: Announcement, from: string): string {
  const host = from.includes(':') ? `[${from}]` : from
  return `${key === '' ? '' : `${key}@`}tcp://${host}:${port}`
}

/** The sockets of all ways into local networks. */
class LanSockets {
  readonly #bound: string
  readonly #onPacket: (packet: LanPacket, from: string) => void
  readonly #sockets = new Map<string, { readonly way: Way; readonly socket: Socket }>()
  /** Why a way cannot be used. */
  readonly #problems = new Map<string, string>()

  constructor(bound: string, onPacket: (packet: LanPacket, from: string) => void) {
    this.#bound = bound
    this.#onPacket = onPacket
  }

  get addresses(): readonly string[] {
    return [...this.#sockets.values()].map(({ way }) => way.address)
  }

  get problem(): string {
    if (this.#sockets.size === 0 && this.#problems.size === 0) return 'this machine has no network'
    return [...this.#problems.values()].join('; ')
  }

  /** Follows the interfaces of the machine. Returns whether there is a new way. */
  follow(): boolean {
    const ways = new Map(waysFrom(this.#bound).map((way) => [`${way.interfaceName} ${way.address}`, way]))
    for (const key of [...this.#sockets.keys(), ...this.#problems.keys()]) if (!ways.has(key)) this.#drop(key)
    let isNew = false
    for (const [key, way] of ways) {
      const known = this.#sockets.get(key)
      if (known !== undefined && isJoined(known.socket, way)) continue
      // A way that fails is tried again and again, which is no news.
      if (!this.#problems.has(key)) isNew = true
      this.#drop(key)
      this.#open(key, way)
    }
    return isNew
  }

  /** Sends a packet on each way. Resolves when the system has all of them. */
  async send(packetFor: (way: Way) => Uint8Array): Promise<void> {
    const sends = [...this.#sockets].map(([key, { way, socket }]) => {
      return new Promise<void>((resolve) => {
        // When the socket cannot be bound, it closes, and `send` never calls back.
        socket.once('close', resolve)
        socket.send(packetFor(way), PORT, GROUP[way.family], (error) => {
          socket.off('close', resolve)
          if (error === null) this.#problems.delete(key)
          // For a second or two, the system checks that nobody else has a new IPv6 address. Later packets
          // leave.
          else if ((error as NodeJS.ErrnoException).code !== 'EADDRNOTAVAIL') this.#failed(key, way, error)
          resolve()
        })
      })
    })
    await Promise.all(sends)
  }

  close(): void {
    for (const key of [...this.#sockets.keys()]) this.#drop(key)
  }

  #open(key: string, way: Way): void {
    const isIpv6 = way.family === 'IPv6'
    const socket = createSocket({ type: isIpv6 ? 'udp6' : 'udp4', reuseAddr: true, ipv6Only: isIpv6 })
    // Each pending send has a listener.
    socket.setMaxListeners(0)
    this.#sockets.set(key, { way, socket })
    socket.on('error', (error) => {
      this.#drop(key)
      this.#failed(key, way, error)
    })
    socket.on('message', (bytes, { address }) => {
      const packet = readLanPacket(bytes)
      if (packet !== undefined) this.#onPacket(packet, address)
    })
    // A socket at the address of the group gets no packets that are meant for another program on this port.
    const group = isIpv6 ? `${GROUP.IPv6}%${way.interfaceName}` : GROUP.IPv4
    socket.bind({ port: PORT, address: process.platform === 'win32' ? way.address : group }, () => {
      try {
        join(socket, way)
        socket.setMulticastTTL(HOPS)
      } catch (error) {
        socket.emit('error', error)
      }
    })
  }

  #failed(key: string, way: Way, error: Error): void {
    this.#problems.set(key, `${way.interfaceName} (${way.address}): ${error.message}`)
  }

  #drop(key: string): void {
    this.#sockets.get(key)?.socket.close()
    this.#sockets.delete(key)
    this.#problems.delete(key)
  }
}

/** Throws when the interface has gone, or when the socket has joined already. */
function join(socket: Socket, { family, interfaceName, address }: Way): void {
  const local = family === 'IPv6' ? `::%${interfaceName}` : address
  socket.setMulticastInterface(local)
  socket.addMembership(GROUP[family], local)
}

/**
 * Whether a socket still belongs to the group. An interface that was removed and came back has forgotten it.
 */
function isJoined(socket: Socket, way: Way): boolean {
  try {
    join(socket, way)
    return false
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    // EBADF: it is not bound yet.
    return code === 'EADDRINUSE' || code === 'EBADF'
  }
}

/** The networks in which others can reach a node that listens on `bound`. */
function waysFrom(bound: string): readonly Way[] {
  const host = /^tcp:\/\/\[?(.*?)\]?:\d+$/.exec(bound)?.[1] ?? ''
  const isEverywhere = ['*', '0.0.0.0', '::'].includes(host)
  const ways = Object.entries(networkInterfaces()).flatMap(([interfaceName, infos = []]) => {
    const usable = infos.filter(({ address }) => isEverywhere || address === host)
    return (['IPv4', 'IPv6'] as const).flatMap((family) => {
      const [first] = usable.filter((info) => info.family === family)
      return first === undefined || (host === '0.0.0.0' && family === 'IPv6')
        ? []
        : [{ family, interfaceName, address: first.address, isInternal: first.internal }]
    })
  })
  // Without a network, the nodes of this machine still find each other.
  const outside = ways.filter(({ isInternal }) => !isInternal)
  const chosen = outside.length > 0 ? outside : ways.filter(({ family }) => family === 'IPv4')
  return chosen.sort((a, b) => a.family.localeCompare(b.family)).slice(0, MAX_INTERFACES)
}
