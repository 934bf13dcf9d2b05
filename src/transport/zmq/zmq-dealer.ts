/**
 * One dial with a DEALER of libzmq, whose monitor says what becomes of it.
 *
 * Experiments showed these monitor events. Connection up: connect:delay, connect, handshake. Refused:
 * connect:delay, close. No route: only close. Accepted by a server that is no ZeroMQ peer or refuses our key:
 * connect:delay, connect, handshake:error:*, disconnect. Packets dropped by the network: no event. End of a
 * connection for any reason: disconnect, without the reason. On ipc, connect comes without connect:delay.
 */

import { assert } from '../../base/assert.ts'
import type { DialEvents, DialedSocket, MonitorEvent } from '../connections/sockets.ts'
import { codeOf, describeError } from '../os/error-text.ts'
import { nextTurn } from '../os/real-timers.ts'
import type { SendResult } from '../transport.ts'
import { type ReceivingSocket, receiveAll } from './zmq-receive.ts'

/** What a dial needs of a socket; a Dealer of zeromq.js has it. */
export interface DealerSocket extends ReceivingSocket {
  linger: number
  readonly readable: boolean
  /** The monitor. It must be read for the first time before `connect`, or the first events are missed. */
  readonly events: { receive(): Promise<MonitorEvent | undefined> }
  connect(endpoint: string): void
  close(): void
  send(frames: Uint8Array[]): Promise<void>
}

/**
 * How many turns of the event loop are given to messages that arrived before the end of their connection. The
 * receive loop reads up to 256 messages in each turn, far more than the high-water mark allows to wait.
 */
const LAST_MESSAGE_TURNS = 16

export class ZmqDealer implements DialedSocket {
  readonly #socket: DealerSocket
  readonly #events: DialEvents
  #isClosed = false
  #done: ((result: SendResult) => void) | undefined
  readonly #onSent = (): void => this.#settle('sent')

  /** Closes `socket` when it throws. */
  constructor(socket: DealerSocket, endpoint: string, events: DialEvents) {
    this.#socket = socket
    this.#events = events
    const deliver = (frames: Buffer[]): void => {
      if (!this.#isClosed) events.message(frames)
    }
    try {
      // The monitor must be attached before connect, or the first events are missed.
      void this.#watch(socket.events, endpoint.startsWith('tcp:'))
      void receiveAll(socket, deliver, events.fault)
      socket.connect(endpoint)
    } catch (error) {
      this.close(0)
      throw error
    }
  }

  send(frames: readonly Uint8Array[], done: (result: SendResult) => void): void {
    assert(this.#done === undefined, 'one send at a time on a connection')
    this.#done = done
    this.#transmit(frames)
  }

  /** That rejects a pending send. */
  close(lingerMs: number): void {
    this.#isClosed = true
    if (this.#socket.closed) return
    this.#socket.linger = lingerMs
    this.#socket.close()
  }

  #transmit(frames: readonly Uint8Array[]): void {
    try {
      this.#socket.send(frames as Uint8Array[]).then(this.#onSent, (error: unknown) => {
        // The time of one attempt is over (`sendTimeout`), and the connection is still there.
        if (codeOf(error) === 'EAGAIN' && !this.#isClosed) this.#transmit(frames)
        else this.#settle('gone')
      })
    } catch (error) {
      this.#events.fault(`Sending failed: ${describeError(error)}`)
      this.#settle('gone')
    }
  }

  async #watch(monitor: DealerSocket['events'], isTcp: boolean): Promise<void> {
    let isInProgress = false
    try {
      for (;;) {
        const event = await monitor.receive()
        if (event === undefined || event.type === 'end') return
        // The monitor of a closed socket must be read to its end too, because libzmq's I/O thread waits for
        // the reader.
        if (this.#isClosed) continue
        if (event.type === 'connect:delay') isInProgress = true
        else if (event.type === 'connect') this.#events.connected()
        else if (event.type === 'handshake') this.#events.ready()
        else if (event.type === 'close') this.#notConnected(isTcp, isInProgress)
        else if (event.type === 'disconnect') await this.#disconnected()
        else if (event.type.startsWith('handshake:error')) this.#events.handshakeFailed(event)
      }
    } catch (error) {
      // The monitor ends with its socket. If it fails earlier, nobody would notice the end of the connection.
      if (!this.#isClosed) this.#events.lost(`Watching the link failed: ${describeError(error)}`)
    }
  }

  /** On TCP, without `connect:delay`, this machine has no route: nobody refused the connection. */
  #notConnected(isTcp: boolean, isInProgress: boolean): void {
    if (!isTcp) this.#events.notConnected('refused')
    else this.#events.notConnected(isInProgress ? undefined : 'no route')
  }

  /** Messages that arrived before the end still count, for example a Goodbye or an awaited reply. */
  async #disconnected(): Promise<void> {
    const socket = this.#socket
    for (let turn = 0; turn < LAST_MESSAGE_TURNS && !socket.closed && socket.readable; turn += 1) {
      await nextTurn()
    }
    if (!this.#isClosed) this.#events.ended()
  }

  #settle(result: SendResult): void {
    const done = this.#done
    this.#done = undefined
    done?.(result)
  }
}
