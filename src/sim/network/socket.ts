/**
 * One connection attempt on a simulated socket, which behaves like a DEALER of libzmq. The TCP connect takes
 * one round trip, and the handshake another. When and where to dial again is decided by the production link
 * (transport/connections/link.ts).
 */

import type { TimerTask } from '../../base/deadlines.ts'
import type { DialEvents, DialedSocket } from '../../transport/connections/sockets.ts'
import type { SendResult } from '../../transport/transport.ts'
import type { SimProcess } from '../time/process.ts'
import type { ConnectionSide, SimConnection } from './connection.ts'
import { type Acceptor, parseEndpoint, type SimNetwork } from './network.ts'
import type { Packet } from './stream.ts'

/** The kernel retransmits a SYN after this time, which doubles with each retransmission (RFC 6298). */
const SYN_RETRY_MS = 1000

type SocketEvents = Pick<DialEvents, 'connected' | 'notConnected' | 'ready' | 'message' | 'ended'>

export interface SocketDeps {
  readonly network: SimNetwork
  readonly process: SimProcess
  readonly endpoint: string
}

export class SimSocket implements DialedSocket, ConnectionSide {
  readonly process: SimProcess
  readonly #network: SimNetwork
  readonly #endpoint: string
  /** Where the connection arrives. It differs from `#endpoint` if that is forwarded. */
  readonly #target: string
  readonly #peerHost: string
  readonly #events: SocketEvents
  readonly #isAdmitted: (acceptor: Acceptor) => boolean
  #state: 'connecting' | 'answered' | 'closed' = 'connecting'
  #synTimer: TimerTask | undefined
  #connection: SimConnection | undefined
  /** The message that is waiting for buffer capacity. */
  #pending: { readonly packet: Packet; done(result: SendResult): void } | undefined

  /** `isAdmitted` decides whether the handshake succeeds. */
  constructor(
    { network, process, endpoint }: SocketDeps,
    events: SocketEvents,
    isAdmitted: (acceptor: Acceptor) => boolean,
  ) {
    this.process = process
    this.#network = network
    this.#endpoint = endpoint
    this.#target = network.addressBook.route(endpoint, network.random)
    this.#peerHost = parseEndpoint(this.#target).host
    this.#events = events
    this.#isAdmitted = isAdmitted
    this.#sendSyn(SYN_RETRY_MS)
  }

  send(frames: readonly Uint8Array[], done: (result: SendResult) => void): void {
    this.#pending = { packet: this.#network.pack(this.process, this.#endpoint, frames), done }
    this.drained()
  }

  close(): void {
    this.#stopConnecting('closed')
    this.#connection?.closeDialer()
    this.#connection = undefined
    this.drained()
  }

  deliver(frames: Buffer[]): void {
    if (this.#state !== 'closed') this.#events.message(frames)
  }

  /** Sends the pending message if there is capacity, or fails it if the connection has ended. */
  drained(): void {
    const pending = this.#pending
    const stream = this.#connection?.toAcceptor
    if (pending === undefined || stream?.isFull(pending.packet.sizeBytes)) return
    this.#pending = undefined
    stream?.send(pending.packet)
    pending.done(stream === undefined ? 'gone' : 'sent')
  }

  ended(): void {
    const connection = this.#connection
    this.#connection = undefined
    this.drained()
    // Messages that arrived before the connection ended are delivered before this turn. Later ones are lost.
    this.process.turn(() => connection?.toDialer.break())
    this.#emit(() => this.#events.ended())
  }

  #sendSyn(retryMs: number): void {
    if (!this.process.alive) return
    const network = this.#network
    this.#synTimer = network.scheduler.at(network.scheduler.nowMs + retryMs, () => this.#sendSyn(2 * retryMs))
    network.sendControl(this.process.host, this.#peerHost, () => {
      if (this.#state !== 'connecting' || !network.hasHost(this.#peerHost)) return
      const acceptor = network.acceptorAt(this.#target)
      network.sendControl(this.#peerHost, this.process.host, () => this.#onSynAnswered(acceptor))
    })
  }

  #onSynAnswered(acceptor: Acceptor | undefined): void {
    if (this.#state !== 'connecting') return
    this.#stopConnecting('answered')
    if (acceptor === undefined || this.#network.acceptorAt(this.#target) !== acceptor) {
      this.#emit(() => this.#events.notConnected('refused'))
      return
    }
    const connection = this.#network.connect(this, acceptor)
    this.#connection = connection
    this.#emit(() => this.#events.connected())
    // The kernel of a paused process accepts the connection, but the handshake needs both I/O threads.
    const onHandshake = (): void =>
      this.#emit(() => (this.#isAdmitted(acceptor) ? this.#events.ready() : this.#events.ended()))
    this.process.runIo(() => connection.toAcceptor.signal(() => connection.toDialer.signal(onHandshake)))
  }

  #stopConnecting(state: 'answered' | 'closed'): void {
    this.#state = state
    if (this.#synTimer !== undefined) this.#network.scheduler.cancel(this.#synTimer)
  }

  #emit(event: () => void): void {
    this.process.turn(() => {
      if (this.#state !== 'closed') event()
    })
  }
}
