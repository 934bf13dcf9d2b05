/**
 * Connects Socket.IO servers over the mesh: rooms, broadcasts, acknowledgements and the other methods of a
 * server reach the clients of all servers. Each server has a node. The work is done by the ClusterAdapter of
 * Socket.IO; servers.ts knows how its messages travel, and which servers live.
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
import { ABSENT } from './message.ts'
import { OldServers } from './old-servers.ts'
import { Servers } from './servers.ts'

/** The node knows who lives, so the servers send no heartbeats of their own: this is the longest timer. */
const NEVER_MS = 2 ** 31 - 1
/** Only servers of 0.2 learn from these messages who is there. */
const SIGNS_OF_LIFE = [MessageType.HEARTBEAT, MessageType.ADAPTER_CLOSE]

/** The part of a namespace of Socket.IO that is needed here. */
interface Namespace {
  readonly name: string
}

/** What the namespaces of one node share. */
interface Site {
  /** By namespace. */
  readonly adapters: Map<string, ZmqnetAdapter>
  readonly servers: Servers
  readonly oldServers: OldServers
}

const sites = new WeakMap<Node, Site>()

/**
 * Makes the adapter for `new Server({ adapter: createAdapter(node) })`. The server then reaches the clients
 * of all servers of the mesh that have it, too. Close the server before the node.
 */
export function createAdapter(node: Node): (space: Namespace) => ClusterAdapterWithHeartbeat {
  const site = siteOf(node)
  // Socket.IO calls it with `new`, which an arrow function does not allow.
  return function adapterOf(space: Namespace) {
    return new ZmqnetAdapter(space, site)
  }
}

function siteOf(node: Node): Site {
  const known = sites.get(node)
  if (known !== undefined) return known
  const host = hostOf(node)
  const adapters = new Map<string, ZmqnetAdapter>()
  const site = { adapters, servers: new Servers(host, adapters), oldServers: new OldServers(host, adapters) }
  sites.set(node, site)
  host.onClose({
    // Their timers would keep the process running.
    end: () => {
      for (const adapter of adapters.values()) adapter.close()
    },
  })
  return site
}

class ZmqnetAdapter extends ClusterAdapterWithHeartbeat {
  readonly #name: string
  readonly #site: Site

  constructor(space: Namespace, site: Site) {
    const { name } = space
    const { server } = space as unknown as { server: { opts: { connectionStateRecovery?: unknown } } }
    const fault = site.adapters.has(name)
      ? 'this node already has a server with this namespace; give each server a node of its own'
      : server.opts.connectionStateRecovery &&
        'the adapter does not support connectionStateRecovery; remove it'
    if (fault) {
      const message = `Cannot connect the namespace "${name}" of Socket.IO: ${fault}`
      throw new ZmqnetError({ code: 'INVALID_ARGUMENT', safeToRetry: false, message })
    }
    super(space, { heartbeatInterval: NEVER_MS, heartbeatTimeout: Number.POSITIVE_INFINITY })
    this.#name = name
    this.#site = site
    site.adapters.set(name, this)
    site.servers.opened(name)
  }

  override init(): void {
    this.greet()
  }

  override close(): void {
    const { adapters, servers, oldServers } = this.#site
    if (adapters.get(this.#name) !== this) return
    super.close()
    adapters.delete(this.#name)
    servers.closed()
    // Socket.IO closes an empty namespace before the last "disconnect" listener runs, which may emit.
    queueMicrotask(() => oldServers.closed(this.#name))
  }

  greet(): void {
    this.#site.oldServers.greet(this.#name, this.uid)
  }

  override serverSideEmit(packet: unknown[]): Promise<unknown> {
    const acknowledge = packet.at(-1)
    if (typeof acknowledge !== 'function') return super.serverSideEmit(packet)
    const withoutAbsent = (error: unknown, answers: readonly unknown[]): void => {
      const given = answers.filter((answer) => answer !== ABSENT)
      acknowledge(error, given)
    }
    return super.serverSideEmit([...packet.slice(0, -1), withoutAbsent])
  }

  protected override async doPublish(message: ClusterMessage): Promise<string> {
    if (!SIGNS_OF_LIFE.includes(message.type)) this.#site.servers.publish(message)
    this.#site.oldServers.publish(message)
    // The clients of this server do not wait for the others.
    return ''
  }

  protected override async doPublishResponse(uid: string, response: ClusterResponse): Promise<void> {
    this.#site.servers.respond(uid, response)
    this.#site.oldServers.respond(uid, response)
  }
}
