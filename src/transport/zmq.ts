/**
 * The transport with real ZeroMQ sockets: one ROUTER for inbound connections (zmq-listening.ts) and one
 * DEALER for each peer that we dial (zmq-link.ts). All of them use CURVE when there are keys. Only files
 * named zmq*.ts import zeromq.
 *
 * The transport carries messages and reports the state of connections. It does not queue messages (the send
 * queue does), does not retry them, does not know which peer is at the other end, and does not read the
 * content.
 */

import { assert } from '../base/assert.ts'
import type { ConnectionId } from '../base/ids.ts'
import { Probe, whyFailed } from './probe.ts'
import { nextTurn } from './real-timers.ts'
import { canProbe, dialTimeMs } from './systems.ts'
import type {
  SendResult,
  Transport,
  TransportFactory,
  TransportKeys,
  TransportListener,
} from './transport.ts'
import { Link } from './zmq-link.ts'
import { Listening } from './zmq-listening.ts'
import { ZMQ_SETTINGS, type ZmqSettings } from './zmq-settings.ts'
import { ZmqSockets } from './zmq-sockets.ts'

/** Creates transports that use ZeroMQ; a transport with keys is secure. */
export function zmqTransport(changes: Partial<ZmqSettings> = {}): TransportFactory {
  const settings = { ...ZMQ_SETTINGS, dialTimeoutMs: dialTimeMs(ZMQ_SETTINGS.dialTimeoutMs), ...changes }
  return (listener, keys) => new ZmqTransport(settings, listener, keys)
}

class ZmqTransport implements Transport {
  readonly #settings: ZmqSettings
  readonly #listener: TransportListener
  readonly #keys: TransportKeys | undefined
  readonly #sockets: ZmqSockets
  readonly #listening: Listening
  readonly #links = new Map<ConnectionId, Link>()
  #lastConnection = 0
  #isClosed = false

  constructor(settings: ZmqSettings, listener: TransportListener, keys: TransportKeys | undefined) {
    this.#settings = settings
    this.#listener = listener
    this.#keys = keys
    this.#sockets = new ZmqSockets(settings, keys)
    this.#listening = new Listening({
      settings,
      sockets: this.#sockets,
      listener,
      keys,
      newConnection: () => this.#newConnection(),
    })
  }

  listen(endpoint: string, dialedAt?: string): Promise<string> {
    return this.#listening.listen(endpoint, dialedAt)
  }

  dial(endpoints: readonly string[]): ConnectionId {
    assert(!this.#isClosed, 'a closed transport cannot dial')
    const connection = this.#newConnection()
    const link = new Link({
      connection,
      endpoints,
      times: this.#settings,
      listener: this.#listener,
      ownKey: this.#keys?.own.publicKey,
      openSocket: (isIpv6, serverKey) => this.#sockets.dealer(isIpv6, serverKey),
      // A probe that cannot reach the socket would take a busy process for a dead one.
      openProbe: (at, timeoutMs, over) => (canProbe(at) ? new Probe(at, timeoutMs, over) : { end: () => {} }),
      whyFailed,
    })
    this.#links.set(connection, link)
    return connection
  }

  skip(connection: ConnectionId): void {
    this.#links.get(connection)?.skip()
  }

  redirect(connection: ConnectionId, endpoints: readonly string[]): void {
    this.#links.get(connection)?.redirect(endpoints)
  }

  reset(connection: ConnectionId): void {
    this.#links.get(connection)?.reset()
  }

  probe(connection: ConnectionId, isDeaf: boolean): void {
    this.#links.get(connection)?.probe(isDeaf)
  }

  hangUp(connection: ConnectionId): void {
    this.#links.get(connection)?.end()
    this.#links.delete(connection)
    this.#listening.letGo(connection)
  }

  send(connection: ConnectionId, frames: readonly Uint8Array[], done: (result: SendResult) => void): void {
    const link = this.#links.get(connection)
    if (link !== undefined) {
      link.send(frames, done)
      return
    }
    const inbound = this.#listening.get(connection)
    if (inbound === undefined || this.#isClosed) done('gone')
    else this.#listening.send(inbound, frames, done)
  }

  describe(connection: ConnectionId): string {
    return this.#links.get(connection)?.endpoint ?? `inbound ${connection}`
  }

  async close(): Promise<void> {
    if (!this.#isClosed) {
      this.#isClosed = true
      for (const link of this.#links.values()) link.end()
      this.#listening.close()
      this.#sockets.release()
    }
    // Closing rejects pending sends, which settle in microtasks: after this turn each caller has its result.
    await nextTurn()
  }

  #newConnection(): ConnectionId {
    this.#lastConnection += 1
    return this.#lastConnection as ConnectionId
  }
}
