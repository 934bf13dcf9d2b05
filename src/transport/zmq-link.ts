/**
 * One dialed connection: a DEALER that dials again after each failure until `end`.
 *
 * Each attempt uses a new socket, and libzmq's own reconnect is off. libzmq would send a waiting message on
 * the next connection, before the Hello that must come first, and the caller would not know it. A socket that
 * lives only as long as its connection cannot do that.
 *
 * This file uses sockets only through the interface below. Experiments showed these monitor events.
 * Connection up: connect:delay, connect, handshake. Refused: connect:delay, close. No route: only close.
 * Accepted by a server that is no ZeroMQ peer or refuses our key: connect:delay, connect, handshake:error:*,
 * disconnect. Packets dropped by the network: no event. End of a connection for any reason: disconnect,
 * without the reason. On ipc, connect comes without connect:delay.
 *
 * A process that stops answering causes no event, so a probe checks it (probe.ts). Monitor events are only
 * hints: each attempt also has a timer.
 *
 * After an attempt without an answer, the next one gets twice the time, so that distant peers can be reached:
 * a handshake takes up to six round trips. An attempt whose TCP connection stands gets more time at once.
 */

import { assert } from '../base/assert.ts'
import type { ConnectionId } from '../base/ids.ts'
import { type PublicKey, splitKey } from '../base/keys.ts'
import { DialAddresses } from './dial-addresses.ts'
import { type NameLookup, names } from './name-lookup.ts'
import type { FailedDial, ProbeResult } from './probe.ts'
import { nextTurn, performance } from './real-timers.ts'
import type { DownCause, DownReason, SendResult, TransportListener } from './transport.ts'
import { checkEndpoint } from './zmq-endpoint.ts'
import { handshakeFault } from './zmq-handshake.ts'
import { codeOf, describeError, type MonitorEvent, type ReceivingSocket, receiveAll } from './zmq-receive.ts'
import { Redial } from './zmq-redial.ts'
import type { ZmqSettings } from './zmq-settings.ts'
import { PatientTimer } from './zmq-timer.ts'

/** What a link needs of a socket; a Dealer of zeromq.js has it. */
export interface LinkSocket extends ReceivingSocket {
  linger: number
  readonly readable: boolean
  /** The monitor. It must be read for the first time before `connect`, or the first events are missed. */
  readonly events: { receive(): Promise<MonitorEvent | undefined> }
  connect(endpoint: string): void
  close(): void
  send(frames: Uint8Array[]): Promise<void>
}

/** What a link needs. */
export interface LinkOptions {
  readonly connection: ConnectionId
  /** At least one. */
  readonly endpoints: readonly string[]
  readonly times: ZmqSettings
  readonly listener: TransportListener
  /** Our own key in a secure transport. A peer whose endpoint has no key must have the same. */
  readonly ownKey?: PublicKey | undefined
  /** Makes a socket. `isIpv6`: it will be connected to an IPv6 address. */
  openSocket(isIpv6: boolean, serverKey: PublicKey | undefined): LinkSocket
  /**
   * Checks whether a process answers at an address within `timeoutMs`. `over` is called once, unless the
   * probe is ended before.
   */
  openProbe(endpoint: string, timeoutMs: number, over: (result: ProbeResult) => void): { end(): void }
  /**
   * Finds out why a dial failed, because libzmq does not report it. `over` is called at most once, and never
   * after `end`.
   */
  whyFailed(endpoint: string, over: (result: FailedDial) => void): { end(): void }
  /** Looks up host names; by default the instance of the process. */
  readonly names?: NameLookup
}

/**
 * How many turns of the event loop are given to messages that arrived before the end of their connection. The
 * receive loop reads up to 256 messages in each turn, far more than the high-water mark allows to wait.
 */
const LAST_MESSAGE_TURNS = 16

/** The minimum time that a probe waits, for nearby peers. */
const MIN_PROBE_MS = 400
/** A probe needs two round trips; the third is for jitter. */
const ROUND_TRIPS_PER_PROBE = 3
/** A dial with keys needs six round trips; the others are for jitter. */
const ROUND_TRIPS_PER_DIAL = 8

export class Link {
  readonly #options: LinkOptions
  #socket: LinkSocket | undefined
  #probe: { end(): void } | undefined
  #diagnosis: { end(): void } | undefined
  readonly #addresses: DialAddresses
  /** How long the present attempt may take. */
  #timeoutMs: number
  #connectingAt = 0
  /** When the TCP connection of the present attempt was made. */
  #connectedAt: number | undefined
  /** An upper bound of the round trip to the peer, measured when the connection was made. */
  #roundTripMs = 0
  /** The round trip is only guessed from the handshake, and the next answer to a probe corrects it. */
  #isRoundTripGuessed = false
  /**
   * The peer does not receive our messages. Then messages that arrive during a probe do not save an
   * unreachable link.
   */
  #isDeaf = false
  /** The endpoint of the present connection, with an IP address in place of the host name. */
  #address = ''
  #state: 'dialing' | 'up' | 'pausing' | 'ended' = 'pausing'
  /** Counts attempts, so that a late result of an earlier attempt is recognized. */
  #attempt = 0
  #isFirstRound = true
  /** The reason with which this attempt was reported as silent, if it was. */
  #silentReason: DownReason | undefined
  /** The last fault of a dial. The same fault is not reported twice in a row. */
  #lastFault = ''
  /** Counts the messages that arrived on this link. */
  #heard = 0
  readonly #timer = new PatientTimer()
  readonly #redial: Redial
  #done: ((result: SendResult) => void) | undefined
  readonly #onSent = (): void => this.#settle('sent')

  constructor(options: LinkOptions) {
    this.#options = options
    this.#redial = new Redial(options.times)
    this.#addresses = new DialAddresses(options.endpoints, options.names ?? names)
    this.#timeoutMs = options.times.dialTimeoutMs
    this.#dial()
  }

  get endpoint(): string {
    return splitKey(this.#addresses.endpoint).endpoint
  }

  get #isSecure(): boolean {
    return this.#options.ownKey !== undefined
  }

  /** The key that the other end must have; undefined in a plain transport. */
  get #serverKey(): PublicKey | undefined {
    return splitKey(this.#addresses.endpoint).key ?? this.#options.ownKey
  }

  /**
   * Sends while the link is up. The result comes when there is room for the message, or is `gone` when the
   * socket closes.
   */
  send(frames: readonly Uint8Array[], done: (result: SendResult) => void): void {
    assert(this.#done === undefined, 'one send at a time on a connection')
    const socket = this.#socket
    if (this.#state !== 'up' || socket === undefined) {
      done('gone')
      return
    }
    this.#done = done
    this.#transmit(socket, frames)
  }

  #transmit(socket: LinkSocket, frames: readonly Uint8Array[]): void {
    try {
      socket.send(frames as Uint8Array[]).then(this.#onSent, (error: unknown) => {
        // The time of one attempt is over (`sendTimeout`), and the connection is still there.
        if (codeOf(error) === 'EAGAIN' && this.#socket === socket) this.#transmit(socket, frames)
        else this.#settle('gone')
      })
    } catch (error) {
      this.#fault(`Sending failed: ${describeError(error)}`)
      this.#settle('gone')
    }
  }

  /** The wrong party answered: dials the next address, if there is one. */
  skip(): void {
    if (this.#state !== 'up') return
    if (this.#addresses.isRoundOver) {
      this.#addresses.begin()
      this.#emit(() => this.#options.listener.allFailed?.(this.#options.connection, 'closed'))
      return
    }
    this.#dropSocket(0)
    this.#dial()
  }

  redirect(endpoints: readonly string[]): void {
    this.#addresses.replace(endpoints)
  }

  /** Closes the socket, with all messages that it still holds, and dials immediately. */
  reset(): void {
    if (this.#state === 'ended') return
    this.#dropSocket(0)
    this.#addresses.restart()
    this.#dial()
  }

  /** Checks whether the process at the other end still runs; see Transport. */
  probe(isDeaf: boolean): void {
    if (isDeaf) this.#isDeaf = true
    const endpoint = this.#address
    if (this.#state !== 'up' || this.#probe !== undefined) return
    const heard = this.#heard
    this.#isDeaf = isDeaf
    const timeoutMs = Math.max(MIN_PROBE_MS, this.#roundTripMs * ROUND_TRIPS_PER_PROBE)
    const { listener, connection } = this.#options
    const startedAt = performance.now()
    this.#probe = this.#options.openProbe(endpoint, timeoutMs, (result) => {
      this.#probe = undefined
      const tookMs = performance.now() - startedAt
      if (result === 'lives' && this.#isRoundTripGuessed) {
        this.#roundTripMs = Math.min(this.#roundTripMs, tookMs / 2)
        this.#isRoundTripGuessed = false
      }
      if (result === 'lives' || result === 'unknown') return
      if (listener.hasFlowed?.(connection, tookMs, this.#isDeaf) === true) return
      if (this.#heard === heard || (this.#isDeaf && result === 'unreachable'))
        this.#broke(result, 'no answer')
    })
  }

  /** Ends the link for good. The last queued messages may still leave. */
  end(): void {
    if (this.#state === 'ended') return
    this.#dropSocket(this.#options.times.lingerMs)
    this.#addresses.end()
    this.#state = 'ended'
  }

  #dial(): void {
    this.#state = 'dialing'
    this.#silentReason = undefined
    this.#attempt += 1
    const attempt = this.#attempt
    this.#timer.set(this.#options.times.silentAfterMs, () => this.#emitSilent('slow lookup'))
    this.#addresses.next((found) => {
      if (attempt !== this.#attempt || this.#state !== 'dialing') return
      if (typeof found === 'string') {
        this.#connect(found)
        return
      }
      this.#faultOnce(`Cannot look up the host of ${this.endpoint}: ${describeError(found)}`)
      this.#dialFailed('silent', codeOf(found) === 'EAI_AGAIN' ? 'slow lookup' : 'no such host')
    })
  }

  #connect(endpoint: string): void {
    // The timer starts again: the time of the lookup does not count.
    this.#timer.set(this.#options.times.silentAfterMs, () => this.#dialIsSlow())
    this.#address = endpoint
    try {
      // Addresses come from other nodes, too.
      checkEndpoint(this.#addresses.endpoint, this.#isSecure)
      const socket = this.#options.openSocket(endpoint.includes('['), this.#serverKey)
      this.#socket = socket
      // The monitor must be attached before connect, or the first events are missed.
      void this.#watch(socket, socket.events)
      this.#read(socket)
      this.#connectingAt = performance.now()
      this.#connectedAt = undefined
      socket.connect(endpoint)
    } catch (error) {
      this.#faultOnce(`Cannot dial ${endpoint}: ${describeError(error)}`)
      this.#dialFailed('silent', 'no socket')
    }
  }

  #read(socket: LinkSocket): void {
    const { connection, listener } = this.#options
    const deliver = (frames: Buffer[]): void => {
      if (this.#socket !== socket) return
      this.#heard += 1
      listener.receive(connection, frames)
    }
    void receiveAll(socket, deliver, (text) => this.#fault(text))
  }

  async #watch(socket: LinkSocket, events: LinkSocket['events']): Promise<void> {
    let isInProgress = false
    try {
      for (;;) {
        const event = await events.receive()
        if (event === undefined || event.type === 'end') return
        // The monitor of a closed socket must be read to its end too, because libzmq's I/O thread waits for
        // the reader.
        if (this.#socket !== socket) continue
        if (event.type === 'connect:delay') isInProgress = true
        else if (event.type === 'connect') this.#connectedAt = performance.now()
        else if (event.type === 'handshake') this.#cameUp()
        else if (event.type === 'close') this.#closed(isInProgress)
        else if (event.type === 'disconnect') await this.#disconnected(socket)
        else if (event.type.startsWith('handshake:error')) this.#handshakeFailed(event)
      }
    } catch (error) {
      // The monitor ends with its socket. If it fails earlier, the link would not notice the end of the
      // connection, so it dials again.
      if (this.#socket !== socket) return
      this.#fault(`Watching the link failed: ${describeError(error)}`)
      if (this.#state === 'up') this.#broke('closed', 'closed')
      else this.#dialFailed('silent', 'no socket')
    }
  }

  #cameUp(): void {
    if (this.#state !== 'dialing') return
    const { listener, connection } = this.#options
    const serverKey = this.#serverKey
    this.#timer.clear()
    this.#state = 'up'
    this.#lastFault = ''
    this.#timeoutMs = this.#options.times.dialTimeoutMs
    this.#measureRoundTrip()
    this.#addresses.up(this.#address)
    this.#redial.up()
    this.#emit(() => listener.up(connection, serverKey))
  }

  #measureRoundTrip(): void {
    const connectedAt = this.#connectedAt ?? this.#connectingAt
    const handshakeMs = performance.now() - connectedAt
    // Each part contains one round trip. If our event loop was blocked during one part, the other one is
    // shorter.
    this.#roundTripMs = Math.min(connectedAt - this.#connectingAt, handshakeMs)
    // A proxy or a tunnel accepts at once, and only the handshake shows the distance. But a late event loop
    // makes a handshake long too, so a probe, which needs no event loop at the peer, finds out which it was.
    const guessMs = handshakeMs / 2
    this.#isRoundTripGuessed = handshakeMs > MIN_PROBE_MS && guessMs > 2 * this.#roundTripMs
    if (!this.#isRoundTripGuessed) return
    this.#roundTripMs = guessMs
    this.probe(false)
  }

  async #disconnected(socket: LinkSocket): Promise<void> {
    if (this.#state === 'dialing') {
      // Another process may use the address of the peer, so this proves nothing about the peer.
      this.#dialFailed('silent', 'no handshake')
      return
    }
    // Messages that arrived before the end still count, for example a Goodbye or an awaited reply.
    for (let turn = 0; turn < LAST_MESSAGE_TURNS && !socket.closed && socket.readable; turn += 1) {
      await nextTurn()
    }
    if (this.#socket === socket) this.#broke('closed', 'closed')
  }

  /** The connection was up and has ended. */
  #broke(cause: DownCause, reason: DownReason): void {
    assert(this.#state === 'up', 'only a connection that was up breaks')
    this.#dropSocket(0)
    this.#addresses.restart()
    this.#dialIn(this.#redial.afterBreak())
    this.#emitDown(cause, reason)
  }

  #handshakeFailed(event: MonitorEvent): void {
    // The end of the connection follows as a `disconnect` event.
    const text = handshakeFault(event, this.#isSecure)
    if (text !== undefined) this.#faultOnce(`The handshake with ${this.endpoint} failed: ${text}`)
  }

  /**
   * The dial failed. On TCP, without `connect:delay`, this machine has no route: nobody refused the
   * connection.
   */
  #closed(isInProgress: boolean): void {
    if (!this.#address.startsWith('tcp:')) this.#dialFailed('refused', 'refused')
    else if (!isInProgress) this.#dialFailed('silent', 'no route')
    else {
      this.#timer.set(this.#timeoutMs, () => this.#dialFailed('silent', 'no answer'))
      this.#diagnosis ??= this.#options.whyFailed(this.#address, (result) =>
        this.#dialFailed(result === 'refused' ? 'refused' : 'silent', result),
      )
    }
  }

  #dialIsSlow(): void {
    const leftMs = Math.max(0, this.#timeoutMs - this.#options.times.silentAfterMs)
    this.#timer.set(leftMs, () => {
      const moreMs = this.#handshakeTimeoutMs - this.#timeoutMs
      if (moreMs > 0) this.#timer.set(moreMs, () => this.#dialTimedOut())
      else this.#dialTimedOut()
    })
    this.#emitSilent('no answer')
  }

  /**
   * How long an attempt may take whose TCP connection stands. A proxy hides the distance, so the last address
   * of a round, which keeps no other one waiting, gets as long as a listener allows.
   */
  get #handshakeTimeoutMs(): number {
    if (this.#connectedAt === undefined) return 0
    const { handshakeMs, dialTimeoutMaxMs } = this.#options.times
    const byDistanceMs = (this.#connectedAt - this.#connectingAt) * ROUND_TRIPS_PER_DIAL
    return Math.min(Math.max(byDistanceMs, this.#addresses.isRoundOver ? handshakeMs : 0), dialTimeoutMaxMs)
  }

  #dialTimedOut(): void {
    if (this.#addresses.isRoundOver) {
      this.#timeoutMs = Math.min(this.#timeoutMs * 2, this.#options.times.dialTimeoutMaxMs)
    }
    this.#dialFailed('silent', 'no answer')
  }

  /** Reports silence with the same reason only once for each attempt. */
  #emitSilent(reason: DownReason): void {
    if (this.#silentReason === reason) return
    this.#silentReason = reason
    this.#emitDown('silent', reason)
  }

  #dialFailed(cause: 'refused' | 'silent', reason: DownReason): void {
    if (this.#state !== 'dialing') return
    this.#dropSocket(0)
    // The pauses spare addresses that have failed. In the first round, the next one has not.
    if (this.#addresses.isRoundOver) this.#isFirstRound = false
    this.#dialIn(this.#isFirstRound && cause === 'refused' ? 0 : this.#redial.afterFailure())
    if (cause === 'silent') this.#emitSilent(reason)
    else this.#emitDown(cause, reason)
    const { listener, connection } = this.#options
    if (this.#addresses.isRoundOver) this.#emit(() => listener.allFailed?.(connection, reason))
  }

  #dialIn(delayMs: number): void {
    this.#state = 'pausing'
    this.#timer.set(delayMs, () => this.#dial())
  }

  /** Closes the socket. That rejects a pending send, which results in `gone` in a microtask. */
  #dropSocket(lingerMs: number): void {
    this.#timer.clear()
    this.#probe?.end()
    this.#probe = undefined
    this.#diagnosis?.end()
    this.#diagnosis = undefined
    const socket = this.#socket
    this.#socket = undefined
    if (socket === undefined || socket.closed) return
    socket.linger = lingerMs
    socket.close()
  }

  #settle(result: SendResult): void {
    const done = this.#done
    this.#done = undefined
    done?.(result)
  }

  #emitDown(cause: DownCause, reason: DownReason): void {
    this.#emit(() => this.#options.listener.down(this.#options.connection, cause, reason))
  }

  /** Calls the listener. An error that it throws must not stop the link from dialing. */
  #emit(call: () => void): void {
    try {
      call()
    } catch (error) {
      this.#fault(`The listener threw: ${describeError(error)}`)
    }
  }

  /** Reports a fault that repeats with each attempt only once. */
  #faultOnce(text: string): void {
    if (text === this.#lastFault) return
    this.#lastFault = text
    this.#fault(text)
  }

  #fault(text: string): void {
    if (this.#state !== 'ended') this.#options.listener.fault(this.#options.connection, text)
  }
}
