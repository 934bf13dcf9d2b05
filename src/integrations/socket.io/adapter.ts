/**
 * Connects Socket.IO servers over the mesh: rooms, broadcasts, acknowledgements and the other methods of a
 * server reach the clients of all servers. Each server has a node. The work is done by the ClusterAdapter of
 * Socket.IO; here is only how its messages travel, and which servers live.
 */

import {
  ClusterAdapterWithHeartbeat,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
} from 'socket.io-adapter'
import { ZmqnetError } from '../../errors.ts'
import type { Node } from '../../node/api/node.ts'
import { hostOf } from '../../node/host.ts'
import { pack, unpack } from './message.ts'

const VERB = 'zmqnet.socket.io'
/** The node knows who lives, so the servers send no heartbeats of their own: this is the longest timer. */
const NEVER_MS = 2 ** 31 - 1
/** How often a server looks for others. A new one is found at once, because it looks as well. */
const GREET_MS = 1000
/** A message that got lost with a connection is sent again. */
const EFFORT = { timeout: 2000, retries: 2 }

/** The part of a namespace of Socket.IO that is needed here. */
interface Namespace {
  readonly name: string
}

type Adapters = Map<string, ZmqnetAdapter>

/** The adapters of each node, by namespace. */
const adaptersOfNodes = new WeakMap<Node, Adapters>()

/**
 * Makes the adapter for `new Server({ adapter: createAdapter(node) })`. The server then reaches the clients
 * of all servers of the mesh that have it, too. Close the server before the node.
 */
export function createAdapter(node: Node): (space: Namespace) => ClusterAdapterWithHeartbeat {
  const adapters = adaptersOf(node)
  // Socket.IO calls it with `new`, which an arrow function does not allow.
  return function adapterOf(space: Namespace) {
    return new ZmqnetAdapter(space, node, adapters)
  }
}

function adaptersOf(node: Node): Adapters {
  const known = adaptersOfNodes.get(node)
  if (known !== undefined) return known
  const adapters: Adapters = new Map()
  adaptersOfNodes.set(node, adapters)
  hostOf(node).handleReserved(VERB, (body, { from }) => {
    const message = unpack(body) as ClusterMessage | undefined
    if (message) adapters.get(message.nsp)?.receive(message, from)
  })
  const lose = ({ peer }: { readonly peer: string }): void => {
    for (const adapter of adapters.values()) adapter.lose(peer)
  }
  for (const kind of ['peer:dead', 'peer:left', 'peer:restarted'] as const) node.on(kind, lose)
  node.every(GREET_MS, () => {
    for (const adapter of adapters.values()) adapter.greet()
  })
  return adapters
}

class ZmqnetAdapter extends ClusterAdapterWithHeartbeat {
  readonly #node: Node
  readonly #name: string
  readonly #adapters: Adapters
  /** The ids of the other servers, by member. */
  readonly #servers = new Map<string, string>()

  constructor(space: Namespace, node: Node, adapters: Adapters) {
    const { name } = space
    const { server } = space as unknown as { server: { opts: { connectionStateRecovery?: unknown } } }
    const fault = adapters.has(name)
      ? 'this node already has a server with this namespace; give each server a node of its own'
      : server.opts.connectionStateRecovery &&
        'the adapter does not support connectionStateRecovery; remove it'
    if (fault) {
      const message = `Cannot connect the namespace "${name}" of Socket.IO: ${fault}`
      throw new ZmqnetError({ code: 'INVALID_ARGUMENT', safeToRetry: false, message })
    }
    super(space, { heartbeatInterval: NEVER_MS, heartbeatTimeout: Number.POSITIVE_INFINITY })
    this.#node = node
    this.#name = name
    this.#adapters = adapters
    adapters.set(name, this)
  }

  override init(): void {
    this.greet()
  }

  override close(): void {
    super.close()
    this.#adapters.delete(this.#name)
  }

  /** Asks the other members whether they have a server. */
  greet(): void {
    const members = this.#node
      .peers()
      .filter(({ name, state }) => state === 'alive' && !this.#servers.has(name))
    const message = { type: MessageType.INITIAL_HEARTBEAT, uid: this.uid, nsp: this.#name } as const
    this.#send(
      message,
      members.map(({ name }) => name),
    )
  }

  receive(message: ClusterMessage, from: string): void {
    if (this.#servers.get(from) !== message.uid) this.lose(from)
    this.#servers.set(from, message.uid)
    this.onMessage(message)
    if (message.type === MessageType.ADAPTER_CLOSE) this.#servers.delete(from)
  }

  /** Nobody waits any longer for the answers of a server that is gone. */
  lose(member: string): void {
    const uid = this.#servers.get(member)
    if (uid === undefined) return
    this.#servers.delete(member)
    this.onMessage({ type: MessageType.ADAPTER_CLOSE, uid, nsp: this.#name })
  }

  protected override async doPublish(message: ClusterMessage): Promise<string> {
    this.#send(message, [...this.#servers.keys()])
    // The clients of this server do not wait for the others.
    return ''
  }

  protected override async doPublishResponse(uid: string, response: ClusterResponse): Promise<void> {
    this.#send(
      response,
      [...this.#servers].flatMap(([member, each]) => (each === uid ? [member] : [])),
    )
  }

  #send(message: ClusterMessage | ClusterResponse, to: readonly string[]): void {
    // It rejects only when the node closes. Socket.IO does not say who missed a message, either.
    if (to.length > 0) this.#node.broadcast(VERB, pack(message), { to, ...EFFORT }).catch(() => {})
  }
}
