/**
 * The simulated network: its hosts, listeners and connections. Each simulated process connects through a
 * separate transport. Faults change the network conditions and the state of processes.
 *
 * A host stays up when its process dies, so a new dial to it is refused immediately. A dial gets no response
 * if the host is unknown or cut off. If the process is paused, the dial connects, but its handshake waits.
 */

import type { PublicKey } from '../../base/keys.ts'
import type { Random } from '../../base/random.ts'
import { cannot } from '../../base/wording.ts'
import type { SimProcess } from '../time/process.ts'
import type { Scheduler } from '../time/scheduler.ts'
import type { Trace } from '../trace.ts'
import { AddressBook } from './address-book.ts'
import { type LinkFaults, NetworkConditions } from './conditions.ts'
import { type ConnectionObserver, type ConnectionSide, SimConnection } from './connection.ts'
import { copyOf } from './copies.ts'
import { describeLater } from './describe.ts'
import { InjectedFaultCounter } from './injections.ts'
import type { Packet } from './stream.ts'

/** Maximum bytes in flight per direction of a connection before the sender must wait, as with libzmq. */
export const DEFAULT_QUEUE_BYTES = 8 * 2 ** 20

/** The first ephemeral port, tried when binding to port 0. */
const FIRST_FREE_PORT = 49_152

export interface NetworkDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly trace: Trace
  readonly faults: LinkFaults
  readonly queueBytes: number
}

/** A listener at an address. */
export interface Acceptor {
  readonly process: SimProcess
  /** Accepts a connection. Returns the accepting side, on which the caller then calls `attach`. */
  accept(): ConnectionSide & { attach(connection: SimConnection): void }
  /** True if a dialer with these keys (undefined in plain mode) may connect. Nothing is encrypted. */
  admits(gateKey: PublicKey | undefined, serverKey: PublicKey | undefined): boolean
}

/** Hosts, listeners and connections. */
export class SimNetwork implements ConnectionObserver {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly trace: Trace
  readonly conditions: NetworkConditions
  readonly queueBytes: number
  readonly injections = new InjectedFaultCounter()
  readonly addressBook = new AddressBook()
  readonly #hosts = new Set<string>()
  readonly #acceptors = new Map<string, Acceptor>()
  readonly #connections = new Set<SimConnection>()

  constructor(deps: NetworkDeps) {
    this.scheduler = deps.scheduler
    this.random = deps.random
    this.trace = deps.trace
    this.queueBytes = deps.queueBytes
    this.conditions = new NetworkConditions(deps.faults, () => this.pathsChanged())
  }

  addHost(host: string): void {
    this.#hosts.add(host)
  }

  hasHost(host: string): boolean {
    return this.#hosts.has(host)
  }

  /** Binds `acceptor` and returns the endpoint with the actual port. Throws EADDRINUSE, as sockets do. */
  bind(endpoint: string, acceptor: Acceptor): string {
    const { host } = acceptor.process
    let port = parseEndpoint(endpoint).port
    if (port === 0) {
      port = FIRST_FREE_PORT
      while (this.#acceptors.has(`tcp://${host}:${port}`)) port += 1
    }
    const bound = `tcp://${host}:${port}`
    if (this.#acceptors.has(bound)) {
      throw Object.assign(new Error(`Cannot listen on ${bound}: the address is in use`), {
        code: 'EADDRINUSE',
      })
    }
    this.#acceptors.set(bound, acceptor)
    return bound
  }

  unbind(acceptor: Acceptor): void {
    for (const [endpoint, other] of this.#acceptors) if (other === acceptor) this.#acceptors.delete(endpoint)
  }

  acceptorAt(endpoint: string): Acceptor | undefined {
    return this.#acceptors.get(endpoint)
  }

  /** Creates an established connection between `dialer` and `acceptor`. */
  connect(dialer: ConnectionSide, acceptor: Acceptor): SimConnection {
    const accepted = acceptor.accept()
    const connection = new SimConnection(this, this, dialer, accepted)
    accepted.attach(connection)
    this.#connections.add(connection)
    connection.pathChanged()
    return connection
  }

  /** Notifies every connection that cuts have changed. */
  pathsChanged(): void {
    for (const connection of this.#connections) {
      if (connection.over) this.#connections.delete(connection)
      else connection.pathChanged()
    }
  }

  /** Makes the existing connections that `host` has dialed half-open. New connections work. */
  forgetConnections(host: string): void {
    for (const connection of this.#connections) connection.forget(host)
  }

  /** Sends a TCP control packet, which is dropped if the direction is cut at its arrival time. */
  sendControl(from: string, to: string, onArrival: () => void): void {
    const [shortest, longest] = this.conditions.faults(from, to).delayMs
    this.scheduler.at(this.scheduler.nowMs + shortest + this.random.below(longest - shortest + 1), () => {
      if (this.conditions.isOpen(from, to)) onArrival()
    })
  }

  /** Copies a message, because processes must not share memory, and adds its send to the trace. */
  pack(sender: SimProcess, where: string, originals: readonly Uint8Array[]): Packet {
    const frames = originals.map(copyOf)
    const what = describeLater(frames)
    this.note(sender, () => `send ${where} ${what()}`)
    return { frames, sizeBytes: countBytes(frames), originals }
  }

  /** Adds a line to the trace. */
  note(process: SimProcess, what: string | (() => string)): void {
    this.trace.add(this.scheduler.nowMs, process.name, what)
  }

  lost(from: SimProcess, to: SimProcess, packet: Packet, why: string): void {
    const what = describeLater(packet.frames)
    this.note(from, () => `drop ${why} on the way to ${to.name}: ${what()}`)
  }
}

export function countBytes(frames: readonly Uint8Array[]): number {
  return frames.reduce((sum, frame) => sum + frame.length, 0)
}

/** Parses "tcp://host:port". An IPv6 address keeps its brackets. */
export function parseEndpoint(endpoint: string): { readonly host: string; readonly port: number } {
  const match = /^tcp:\/\/([^:/]+|\[.+\]):(\d+)$/.exec(endpoint)
  if (match === null) {
    throw cannot(`use "${endpoint}" in the simulator`, 'not tcp://host:port', { code: 'INVALID_ARGUMENT' })
  }
  return { host: match[1] as string, port: Number(match[2]) }
}
