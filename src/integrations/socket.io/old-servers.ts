/**
 * Supports 0.2 servers, which have no channel: each namespace has its own handshake, and each message is a
 * separate call. They send handshakes to all members, so this node sends nothing until it receives one.
 */

import { MessageType } from 'socket.io-adapter'
import type { Host } from '../../node/host.ts'
import { type Message, pack, unpack } from './message.ts'
import type { Receiver } from './servers.ts'

const VERB = 'zmqnet.socket.io'
const HANDSHAKE_MS = 1000
/** Retries a message that was lost with its connection. */
const RETRY_OPTIONS = { timeout: 2000, retries: 2 }

type Adapters = ReadonlyMap<string, Receiver & { greet(): void }>

export class LegacyServers {
  readonly #host: Host<'members' | 'calls'>
  readonly #adapters: Adapters
  /** By member: its server's id in each namespace that this node also has. */
  readonly #members = new Map<string, Map<string, string>>()

  constructor(host: Host<'members' | 'calls'>, adapters: Adapters) {
    this.#host = host
    this.#adapters = adapters
    host.handleReserved(VERB, (body, { from }) => this.#receive(body, from))
    const forget = (member: string): void => {
      this.#removeServers(member)
      this.#members.delete(member)
    }
    host.on('peer:dead', ({ peer }) => this.#removeServers(peer))
    for (const kind of ['peer:left', 'peer:restarted'] as const) host.on(kind, ({ peer }) => forget(peer))
    host.on('member:forgotten', ({ member }) => forget(member))
    host.every(HANDSHAKE_MS, () => {
      if (this.#members.size > 0) for (const adapter of adapters.values()) adapter.greet()
    })
  }

  /** Asks the known 0.2 members whether they have this namespace. */
  greet(nsp: string, uid: string): void {
    this.#send(
      { type: MessageType.INITIAL_HEARTBEAT, uid, nsp },
      (known, member) => known === undefined && this.#host.peer(member)?.state === 'alive',
    )
  }

  closed(nsp: string): void {
    for (const uids of this.#members.values()) uids.delete(nsp)
  }

  publish(message: Message): void {
    this.#send(message, (known) => known !== undefined)
  }

  respond(uid: string, message: Message): void {
    this.#send(message, (known) => known === uid)
  }

  #send(message: Message, isFor: (uid: string | undefined, member: string) => boolean): void {
    const to: string[] = []
    for (const [member, uids] of this.#members) if (isFor(uids.get(message.nsp), member)) to.push(member)
    // As in 0.2, failed deliveries are not reported.
    if (to.length > 0) this.#host.broadcast(VERB, pack(message), { to, ...RETRY_OPTIONS }).catch(() => {})
  }

  #receive(body: unknown, from: string): void {
    const message = unpack(body)
    if (message === undefined) return
    const { nsp, uid, type } = message
    const uids = this.#members.get(from) ?? new Map<string, string>()
    this.#members.set(from, uids)
    const adapter = this.#adapters.get(nsp)
    if (adapter === undefined) return
    if (uids.get(nsp) !== uid) this.#removeServer(from, nsp)
    uids.set(nsp, uid)
    adapter.onMessage(message)
    if (type === MessageType.ADAPTER_CLOSE) uids.delete(nsp)
  }

  #removeServers(member: string): void {
    for (const nsp of this.#members.get(member)?.keys() ?? []) this.#removeServer(member, nsp)
  }

  /** Notifies the adapter that a server is gone, so that it stops waiting for its replies. */
  #removeServer(member: string, nsp: string): void {
    const uid = this.#members.get(member)?.get(nsp)
    if (uid === undefined) return
    this.#members.get(member)?.delete(nsp)
    this.#adapters.get(nsp)?.onMessage({ type: MessageType.ADAPTER_CLOSE, uid, nsp })
  }
}
