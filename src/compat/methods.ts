/**
 * Adds the methods and result fields of release 0.1 to nodes and clients. Where the same usage means
 * different things in 0.1 and 0.2, the 0.2 meaning wins; docs/reference/upgrading.md lists these cases.
 */

import { splitKey } from '../base/keys.ts'
import { isName } from '../core/wire/names.ts'
import type { BodyValue, BroadcastResult, CallOptions, Receipt, SendOptions } from '../node/api/messages.ts'
import type { Client, MessageResult } from '../node/api/node.ts'
import type { NodeStatus, PeerView } from '../node/api/views.ts'
import { invalid } from '../node/checks/arguments.ts'
import type { RunningClient } from '../node/client/client.ts'
import { hostOf } from '../node/host.ts'
import type { RunningNode } from '../node/member/node.ts'

/** @deprecated Use `CallOptions`. */
export type RequestOptions = CallOptions

/** The node API of release 0.1. */
export interface FormerNode {
  /** @deprecated Use `address`. This is the same address with "tcp://" and without a key. */
  readonly endpoint: string
  /** @deprecated Use `call(verb, body, { to: peer })`. */
  request(peer: string, verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue>
  /** Returns the state of this node and its view of its peers. */
  status(): Required<NodeStatus>
}

/** The client API of release 0.1. */
export interface FormerClient {
  /** @deprecated The node's address shows the transport. Undefined while the link is not open. */
  readonly transport: 'tcp' | 'ipc' | undefined
  /** @deprecated Use `call(verb, body, { to: client.node })`. */
  request(verb: string, body?: BodyValue, options?: CallOptions): Promise<BodyValue>
  /** Has the node broadcast `body` to all its peers with the verb `message`, and returns the result. */
  message(
    body: BodyValue,
    options?: CallOptions,
  ): Promise<Required<MessageResult> & Pick<BroadcastResult, 'problem'>>
  /** Returns the state of the node and its view of its peers. */
  status(options?: CallOptions): Promise<Required<NodeStatus>>
}

type Send = (first: string, second: BodyValue, third?: BodyValue, fourth?: SendOptions) => Promise<Receipt>

/** 0.1 read ./peers.json by default. */
const NO_PEERS = 'this node knows no peers; to use ./peers.json, name it in the option "peers" or PEERS_PATH'

/** Adds the 0.1 API to a node. */
export function withFormerNode<N extends RunningNode>(node: N): FormerNode & { send: Send } & N {
  const peers = node.peers.bind(node)
  const status = node.status.bind(node)
  // This listener runs first, so user listeners and `events()` readers see the added field.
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

/** Adds the 0.1 API to a client. */
export function withFormerClient<C extends RunningClient>(client: C): FormerClient & C {
  const message: Client['message'] = client.message.bind(client)
  const status: Client['status'] = client.status.bind(client)
  let messageCount = 0
  const methods: Omit<FormerClient, 'transport'> = {
    request: (verb, body, options) => client.call(verb, body, { ...options, to: client.node }),
    message: async (body, options) => {
      messageCount += 1
      // A 0.2 node does not report `attempts`.
      const defaults = { id: `${client.name}/${messageCount}`, attempts: 1, handlerError: '' }
      return { ...defaults, ...(await message(body, options)) }
    },
    status: async (options) => withFormerStatus(await status(options)),
  }
  return Object.defineProperty(Object.assign(client, methods), 'transport', {
    get: transportOfClient,
  }) as FormerClient & C
}

/** One getter shared by all clients. A closure per client would put them into V8's slow dictionary mode. */
function transportOfClient(this: RunningClient): FormerClient['transport'] {
  return this.openAddress === undefined ? undefined : transportOf(this.openAddress)
}

/** Accepts the 0.1 form `send(peer, verb, body, options)` only if `send(verb, body, { to })` cannot apply. */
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
  const { sockets = 'libzmq', cipher = null, address, peers } = status
  return { ...status, sockets, cipher, endpoint: endpointOf(address), peers: peers.map(withTransport) }
}

/** Mutates `view`, which is safe because each view is a new object. */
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
