/**
 * The transport of a secure mesh, unless the user asks for direct sockets. It dials with direct sockets, so
 * that each listener passes the checks of curve/README.md. A node listens with libzmq, whose thread answers
 * probes while the event loop is blocked. A client does not listen, and so needs no add-on.
 *
 * The one exception is ipc:// on Windows, which only libzmq can dial. It is loaded at the first such dial.
 */

import { realTransport } from './connections/real-transport.ts'
import type { DialEvents, DialedSocket, Sockets } from './connections/sockets.ts'
import { directSockets, type MechanismsOf } from './direct/direct.ts'
import { canProbe } from './os/systems.ts'
import type { TransportSettings } from './settings.ts'
import type { TransportFactory } from './transport.ts'
import type { zmqSockets } from './zmq/zmq.ts'

const IPC_WARNING =
  'with libzmq, because Node.js cannot reach ipc:// on Windows. ' +
  'Use a TCP address, so that the handshake of zmqnet verifies the node'

export interface SecureDeps {
  readonly mechanisms: MechanismsOf
  /** The sockets that a node listens with. Absent for a client. */
  readonly listening?: typeof zmqSockets | undefined
  loadLibzmq(): Promise<typeof zmqSockets>
  warn(text: string): void
}

export function secureTransport(
  changes: Partial<TransportSettings>,
  deps: SecureDeps,
  platform: NodeJS.Platform = process.platform,
): TransportFactory {
  return realTransport((settings, keys): Sockets => {
    const direct = directSockets(settings, deps.mechanisms(keys))
    const { listener, release } = deps.listening?.(settings, keys) ?? direct
    let libzmq: Promise<Sockets> | undefined
    const dial: Sockets['dial'] = (endpoint, serverKey, events) => {
      if (canProbe(endpoint, platform)) return direct.dial(endpoint, serverKey, events)
      const isFirst = libzmq === undefined
      libzmq ??= deps.loadLibzmq().then((open) => open(settings, keys, platform))
      if (isFirst) deps.warn(`Dials ${endpoint} ${IPC_WARNING}`)
      return dialWhenLoaded(libzmq, (sockets) => sockets.dial(endpoint, serverKey, events), events)
    }
    return { ...direct, dial, listener, release }
  }, changes)
}

function dialWhenLoaded(
  loading: Promise<Sockets>,
  dial: (sockets: Sockets) => DialedSocket,
  events: DialEvents,
): DialedSocket {
  let socket: DialedSocket | undefined
  let isClosed = false
  loading
    .then((sockets) => {
      if (!isClosed) socket = dial(sockets)
    })
    .catch((error: Error) => {
      if (isClosed) return
      events.handshakeFailed({ type: 'handshake:error:other', error })
      events.ended()
    })
  return {
    send: (frames, done) => (socket === undefined ? done('gone') : socket.send(frames, done)),
    close(lingerMs) {
      isClosed = true
      socket?.close(lingerMs)
    },
  }
}
