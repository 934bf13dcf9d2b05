/**
 * The methods and result fields of release 0.1, added to today's nodes and clients. Where 0.1 and 0.2 give
 * one spelling two meanings, that of 0.2 holds; docs/reference/upgrading.md lists these.
 */

import { splitKey } from '../base/keys.ts'
import { isName } from '../core/wire/names.ts'
import type { BodyValue, CallOptions, Receipt, SendOptions } from '../node/api/messages.ts'
import type { Client, MessageResult } from '../node/api/node.ts'
import type { NodeStatus, PeerView } from '../node/api/views.ts'
import { invalid } from '../node/checks/options.ts'
import type { RunningClient } from '../node/client/client.ts'
import { hostOf } from '../node/host.ts'
import type { RunningNode } from '../node/member/node.ts'

/** @deprecated Use `CallOptions`. */
export type RequestOptions = CallOptions

/** What nodes had in 0.1. */
export interface FormerNode {
  /** @deprecated Use `address`. This is the same with "tcp://", and without a key. */
  readonly endpoint: string
  /** @deprecated Use `call(verb, body, { to: peer })`. */
  request(peer: string, verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue>
  /** The state of this node, and its view of its peers. */
  status(): Required<NodeStatus>
}

/** What clients had in 0.1. */
export interface FormerClient {
  /** @deprecated The address of the node says it. Undefined while the link is not open. */
  readonly transport: 'tcp' | 'ipc' | undefined
  /** @deprecated Use `call(verb, body, { to: client.node })`. */
  request(verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue>
  /**
   * The node broadcasts `body` to all its peers with the verb `message`. Returns the result of the broadcast.
   */
  message(body: BodyValue, options?: CallOptions): Promise<Required<MessageResult>>
  /** The state of the node and its view of its peers. */
  status(options?: CallOptions): Promise<Required<NodeStatus>>
}

type Send = (first: string, second: BodyValue, third?: BodyValue, fourth?: SendOptions) => Promise<Receipt>

/** 0.1 read ./peers.json without being asked. */
const NO_PEERS = 'this node knows no peers; to use ./peers.json, name it in the option "peers" or PEERS_PATH'

/** Adds the spellings of 0.1 to a node. */
export function withFormerNode<N extends RunningNode>(node: N): FormerNode & { send: Send } & N {
  const peers = node.peers.bind(node)
  const status = node.status.bind(node)
  // The user's listeners, and the readers of `events()`, get the same object after this one.
  node.on('link:up', (event) => {
    Object.assign(event, { transport: transportOf(hostOf(node).peer(event.peer)?.address ?? '') })
  })
  return Object.assign(node, {
    endpoint: endpointOf(node.address),
    request: (peer: string, verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue> =>
      hostOf(node).peer(peer) === undefined && peers().length === 0
        ? Promise.reject(invalid(`Cannot call "${verb}" on "${peer}": ${NO_PEERS}`))
        : // Without a name, `call` would choose any member.
          node.call(verb, body, { ...options, to: String(peer) }),
    send: sendInBothForms(node),
    peers: (): readonly PeerView[] => peers().map(withTransport),
    status: (): Required<NodeStatus> => withFormerStatus(status()),
  })
}

/** Adds the spellings of 0.1 to a client. */
export function withFormerClient<C extends RunningClient>(client: C): FormerClient & C {
  const message: Client['message'] = client.message.bind(client)
  const status: Client['status'] = client.status.bind(client)
  let messageCount = 0
  const methods: Omit<FormerClient, 'transport'> = {
    request: (verb, body, options) => client.call(verb, body, { ...options, to: client.node }),
    message: async (body, options) => {
      messageCount += 1
      // A node of 0.2 does not report the attempts.
      return { id: `${client.name}/${messageCount}`, attempts: 1, ...(await message(body, options)) }
    },
    status: async (options) => withFormerStatus(await status(options)),
  }
  return Object.defineProperty(Object.assign(client, methods), 'transport', {
    get: transportOfClient,
  }) as FormerClient & C
}

/** One getter for all clients: with a closure for each, V8 would look up all their fields in a dictionary. */
function transportOfClient(this: RunningClient): FormerClient['transport'] {
  return this.openAddress === undefined ? undefined : transportOf(this.openAddress)
}

/** `send(peer, verb, body, options)` is recognized only where `send(verb, body, { to })` could not work. */
function sendInBothForms(node: RunningNode): Send {
  const send = node.send.bind(node)
  return (first, second, third, fourth) => {
    const isFormer =
      typeof second === 'string' &&
      (fourth !== undefined || !canBeName(third?.to)) &&
      (hostOf(node).peer(first) ?? hostOf(node).peer(String(first).toLowerCase())) !== undefined
    return isFormer ? send(second, third, { ...fourth, to: first }) : send(first, second, third)
  }
}

function canBeName(value: unknown): boolean {
  return typeof value === 'string' && (isName(value) || isName(value.toLowerCase()))
}

function withFormerStatus(status: NodeStatus): Required<NodeStatus> {
  const { sockets = 'libzmq' } = status
  return { ...status, sockets, endpoint: endpointOf(status.address), peers: status.peers.map(withTransport) }
}

/** Each view is a new object, so it needs no copy. */
function withTransport(view: PeerView): PeerView {
  return Object.assign(view, { transport: view.link === 'open' ? transportOf(view.address) : undefined })
}

function endpointOf(address: string): string {
  const { endpoint } = splitKey(address)
  return endpoint.includes('://') ? endpoint : `tcp://${endpoint}`
}

function transportOf(address: string): 'tcp' | 'ipc' {
  return splitKey(address).endpoint.startsWith('ipc://') ? 'ipc' : 'tcp'
}
