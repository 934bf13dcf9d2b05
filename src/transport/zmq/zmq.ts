/**
 * The transport with the sockets of libzmq: one ROUTER, and one DEALER for each dial. All of them use CURVE
 * when there are keys. Only files named zmq*.ts import zeromq, and this one is loaded only when it is used.
 */

import { realTransport } from '../connections/real-transport.ts'
import type { Sockets } from '../connections/sockets.ts'
import type { TransportSettings } from '../settings.ts'
import type { TransportFactory, TransportKeys } from '../transport.ts'
import { ZmqDealer } from './zmq-dealer.ts'
import { ZmqRouter } from './zmq-router.ts'
import { ZmqSockets } from './zmq-sockets.ts'

/** Creates transports that use libzmq; a transport with keys is secure. */
export function zmqTransport(changes: Partial<TransportSettings> = {}): TransportFactory {
  return realTransport(openSockets, changes)
}

function openSockets(settings: TransportSettings, keys: TransportKeys | undefined): Sockets {
  const sockets = new ZmqSockets(settings, keys)
  return {
    hasThread: true,
    dial: (endpoint, serverKey, events) =>
      new ZmqDealer(sockets.dealer(endpoint.includes('['), serverKey), endpoint, events),
    listener: (events) => new ZmqRouter(sockets, keys, events),
    release: () => sockets.release(),
  }
}
