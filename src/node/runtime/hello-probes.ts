/**
 * Connections that only ask which node is at an address: one for each peer in a half-open check, and one for
 * the seed search. They bypass the core, and open no session.
 */

import type { ConnectionId } from '../../base/ids.ts'
import type { PublicKey } from '../../base/keys.ts'
import type { PeerAuthenticator } from '../../core/security/credentials.ts'
import type { Message } from '../../core/wire/messages.ts'
import type { Transport } from '../../transport/transport.ts'
import type { SendQueues } from './send-queues.ts'

export interface GreetingListener {
  up?(): void
  /** Called when connecting fails, or the node is not proven. The transport keeps dialing until `end`. */
  failed?(): void
  /** Called when a node answers, which proves that its event loop is running. */
  answered(name: string): void
}

interface Probe extends GreetingListener {
  /** The key that the other end has proved to hold. */
  serverKey?: PublicKey | undefined
}

export interface HelloProbe {
  askAgain(): void
  end(): void
}

export class HelloProbes {
  readonly #probes = new Map<ConnectionId, Probe>()
  readonly #transport: Transport
  readonly #sendQueues: SendQueues
  readonly #credentials: PeerAuthenticator | undefined

  constructor(transport: Transport, sendQueues: SendQueues, credentials: PeerAuthenticator | undefined) {
    this.#transport = transport
    this.#sendQueues = sendQueues
    this.#credentials = credentials
  }

  has(connection: ConnectionId): boolean {
    return this.#probes.has(connection)
  }

  open(address: string, listener: GreetingListener): HelloProbe {
    const connection = this.#transport.dial([address])
    this.#probes.set(connection, { ...listener })
    return {
      askAgain: () => void this.#sendQueues.push(connection, { kind: 'say-hello' }),
      end: () => {
        this.#probes.delete(connection)
        this.#transport.hangUp(connection)
        this.#sendQueues.clear(connection)
      },
    }
  }

  up(connection: ConnectionId, serverKey: PublicKey | undefined): void {
    const probe = this.#probes.get(connection)
    if (probe === undefined) return
    probe.serverKey = serverKey
    probe.up?.()
    this.#sendQueues.push(connection, { kind: 'say-hello' })
  }

  fail(connection: ConnectionId): void {
    this.#probes.get(connection)?.failed?.()
  }

  /** A probe believes the name in a CHALLENGE only if a link would (J12). */
  receive(connection: ConnectionId, message: Message): void {
    const probe = this.#probes.get(connection)
    if (probe === undefined || message.kind !== 'challenge') return
    const { name, certificate } = message
    if (this.#credentials?.verifyCallee(probe.serverKey ?? '', name, certificate).ok === false)
      probe.failed?.()
    else probe.answered(name)
  }
}
