/**
 * Tracks the other Socket.IO servers for one node. A node announces its server in its metadata, and receives
 * the messages of all namespaces over one channel. A namespace therefore needs no handshake, and works from
 * its first event.
 */

import { MessageType } from 'socket.io-adapter'
import { OrderedChannels } from '../../features/channel/channels.ts'
import { BatchQueue } from '../../features/channel/queue.ts'
import type { Host } from '../../node/host.ts'
import { decode, encode, type Message, missingNamespaceReply } from './message.ts'

const KEY = 'zmqnet.socket.io'
const VERB = 'zmqnet.socket.io.channel'
/** This prefix plus the node name is the id of a node's server in all namespaces. */
const UID_PREFIX = 'node:'
/** Maximum time that a new node buffers messages for servers that it has not discovered yet. */
const DISCOVERY_WINDOW_MS = 10_000
/** Slower than the poll of `untilDiscovery`, so a node starting at the same time can announce its server. */
const CHECK_MS = 50

/** The adapter of a namespace. */
export interface Receiver {
  onMessage(message: Message): void
}

export class PeerServers {
  readonly #host: Host
  readonly #adapters: ReadonlyMap<string, Receiver>
  readonly #channels: OrderedChannels
  /** The members that have a server. Dead members may come back, so they still get messages. */
  readonly #members = new Set<string>()
  /** The members with a server that are not dead. Requests wait for their replies. */
  readonly #liveMembers = new Set<string>()
  /** The messages published during discovery, and the members that they have been sent to. */
  #early: { readonly queue: BatchQueue; readonly served: Set<string>; dropped: number } | undefined
  #isAnnounced = false
  /** True while the closing node flushes its messages. A new reply could be cut off and reported as lost. */
  #isLeaving = false

  constructor(host: Host, adapters: ReadonlyMap<string, Receiver>) {
    this.#host = host
    this.#adapters = adapters
    const receive = (item: Uint8Array, from: string): void => this.#receive(item, from)
    this.#channels = new OrderedChannels(host, { name: 'socket.io', verb: VERB, receive })
    for (const kind of ['member:joined', 'member:changed', 'member:forgotten'] as const)
      host.on(kind, ({ member }) => this.#updateMember(member))
    for (const kind of ['peer:alive', 'peer:suspect', 'peer:dead', 'peer:left'] as const)
      host.on(kind, ({ peer }) => this.#updateMember(peer))
    host.on('peer:restarted', ({ peer }) => {
      this.#setLive(peer, false)
      this.#updateMember(peer)
    })
    host.onClose({
      deliver: () => {
        this.#isLeaving = true
        this.closed()
        return undefined
      },
    })
    if (host.discovery !== 'complete') this.#keepEarlyMessages()
    for (const { name } of host.peers()) this.#updateMember(name)
  }

  /** Called when a namespace has created its adapter. */
  opened(nsp: string): void {
    this.#announce()
    for (const member of this.#liveMembers) this.#notifyAdapter(nsp, member)
  }

  /** Called when a namespace has closed. The metadata update must not overtake the server's last replies. */
  closed(): void {
    if (!this.#hasServer) void this.#channels.delivered().then(() => this.#announce())
  }

  publish(message: Message): void {
    const early = this.#early
    if (this.#members.size === 0 && early === undefined) return
    const item = encode(message)
    for (const member of this.#members) this.#write(member, item)
    if (early !== undefined && item !== undefined && !early.queue.add(item)) early.dropped += 1
  }

  respond(uid: string, message: Message): void {
    this.#write(uid.slice(UID_PREFIX.length), encode(message))
  }

  #write(member: string, item: Uint8Array | undefined): void {
    if (item === undefined) this.#channels.drop(member, 'unsendable', 1)
    else this.#channels.write(member, item)
  }

  #receive(item: Uint8Array, from: string): void {
    const message = decode(item)
    if (message === undefined) return
    message.uid = UID_PREFIX + from
    const adapter = this.#adapters.get(message.nsp)
    const answer = missingNamespaceReply(message)
    // The requester stops waiting once this node's metadata shows no server.
    if (answer !== undefined && this.#isLeaving) return
    if (adapter === undefined) {
      if (answer !== undefined) this.respond(message.uid, answer)
      return
    }
    try {
      adapter.onMessage(message)
    } finally {
      // Socket.IO treats every sender as a live server, but only the node metadata decides that.
      if (!this.#liveMembers.has(from)) this.#notifyAdapter(message.nsp, from)
    }
  }

  get #hasServer(): boolean {
    return this.#adapters.size > 0 && !this.#isLeaving
  }

  #announce(): void {
    const hasServer = this.#hasServer
    if (hasServer !== this.#isAnnounced) this.#host.announce(KEY, hasServer || undefined)
    this.#isAnnounced = hasServer
  }

  #updateMember(member: string): void {
    const view = this.#host.peer(member)
    const hasServer = view?.announced[KEY] === true && view.incarnation !== undefined && view.state !== 'left'
    if (hasServer) {
      this.#members.add(member)
      this.#sendEarlyMessages(member)
    } else this.#members.delete(member)
    this.#setLive(member, hasServer && view.state !== 'dead')
  }

  #setLive(member: string, isLive: boolean): void {
    if (isLive === this.#liveMembers.has(member)) return
    if (isLive) this.#liveMembers.add(member)
    else this.#liveMembers.delete(member)
    for (const nsp of this.#adapters.keys()) this.#notifyAdapter(nsp, member)
  }

  /** Sends an adapter the Socket.IO message that makes it start or stop waiting for a member's replies. */
  #notifyAdapter(nsp: string, member: string): void {
    const type = this.#liveMembers.has(member) ? MessageType.HEARTBEAT : MessageType.ADAPTER_CLOSE
    this.#adapters.get(nsp)?.onMessage({ type, uid: UID_PREFIX + member, nsp })
  }

  #keepEarlyMessages(): void {
    this.#early = { queue: new BatchQueue(), served: new Set(), dropped: 0 }
    const dueAt = this.#host.now + DISCOVERY_WINDOW_MS
    const stop = this.#host.every(CHECK_MS, () => {
      if (this.#host.discovery !== 'complete' && this.#host.now < dueAt) return
      this.#early = undefined
      stop()
    })
    this.#host.onClose({ hasOperations: () => (this.#early?.queue.count ?? 0) > 0 })
  }

  #sendEarlyMessages(member: string): void {
    const early = this.#early
    if (early === undefined || early.served.has(member)) return
    early.served.add(member)
    for (const item of early.queue.items) this.#channels.write(member, item)
    this.#channels.drop(member, 'overflow', early.dropped)
  }
}
