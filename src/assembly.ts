/**
 * Nodes and clients as users see them: one object with the methods of the node and those of all features.
 * Features are built on the public API of the node, which knows none of them.
 */

import { type FormerClient, type FormerNode, withFormerClient, withFormerNode } from './compat/methods.ts'
import { KnownNames } from './config/mistakes.ts'
import { SERVICES_VERB } from './core/wire/built-in-verbs.ts'
import type { ServicesOfClient, ServicesOfNode, ServiceView } from './features/services/api.ts'
import { callThrough } from './features/services/clients.ts'
import { Services } from './features/services/services.ts'
import type {
  AnyTopics,
  OnMessage,
  PublishOptions,
  SubscribeOptions,
  TopicsOfClient,
  TopicsOfNode,
} from './features/topics/api.ts'
import { ClientTopics } from './features/topics/clients.ts'
import { Topics } from './features/topics/topics.ts'
import type { BodyValue, CallOptions } from './node/api/messages.ts'
import type { CloseOptions, Client as PlainClient, Node as PlainNode } from './node/api/node.ts'
import type { RunningClient } from './node/client.ts'
import { DEFAULT_READY_MS, type RunningNode } from './node/node.ts'
import { signalsOf } from './node/operations.ts'
import { checkOptions, drainOf, NO_OPTIONS } from './node/options.ts'

/** A member of the mesh. A contract gives the types of its verbs and topics. */
export interface Node<Contract = AnyTopics>
  extends Omit<PlainNode, keyof ServicesOfNode | keyof FormerNode>,
    FormerNode,
    ServicesOfNode<Contract>,
    TopicsOfNode<Contract> {}

/** Talks to one node without being a member of the mesh. */
export interface Client<Contract = AnyTopics>
  extends Omit<PlainClient, keyof ServicesOfClient | keyof FormerClient>,
    FormerClient,
    ServicesOfClient<Contract>,
    TopicsOfClient<Contract> {
  /** The verbs that members of the mesh handle or need, sorted. */
  services(options?: CallOptions): Promise<readonly ServiceView[]>
}

/** Adds the features to a node that has just started. `needs` are the verbs that other members must offer. */
export function withFeatures<Contract = AnyTopics>(
  node: RunningNode,
  needs: readonly string[] = [],
): Node<Contract> {
  const services = new Services(node, needs)
  const topics = new Topics(node)
  const methods = services.methods()
  node.onClosing((ms) => {
    services.close()
    return topics.close(ms)
  })
  return Object.assign(withFormerNode(node), {
    ...methods,
    ...methodsOf(topics),
    ready: async (timeout = DEFAULT_READY_MS): Promise<void> => {
      const dueAt = node.now + timeout
      await methods.ready(timeout)
      await topics.meet(dueAt - node.now)
    },
    keepFor: (filter: string, keep?: number) => topics.keepFor(filter, keep),
    defineTopic: (...args: Parameters<Topics['defineTopic']>) => topics.defineTopic(...args),
  })
}

/** Adds the features to a client. */
export function withClientFeatures(client: RunningClient): Client {
  const topics = new ClientTopics(client)
  const close = client.close.bind(client)
  return Object.assign(withFormerClient(client), {
    call: callThrough(client),
    services: (options?: CallOptions): Promise<readonly ServiceView[]> =>
      client.call(SERVICES_VERB, undefined, options),
    ...methodsOf(topics),
    close: async (options: CloseOptions = {}): Promise<void> => {
      drainOf(options)
      topics.close()
      await close(options)
    },
  })
}

const SUBSCRIBE_OPTIONS = new KnownNames('subscribe()', 'history self onGap signal')
const PUBLISH_OPTIONS = new KnownNames('publish()', 'headers keep expiry until')

function methodsOf(topics: Pick<Topics, 'subscribe' | 'publish'>) {
  return {
    subscribe: async (
      filter: string,
      second: OnMessage | SubscribeOptions = {},
      third: SubscribeOptions = {},
    ) => {
      const [onMessage, options] = typeof second === 'function' ? [second, third] : [undefined, second]
      const action = `subscribe to "${String(filter)}"`
      checkOptions(action, options)
      SUBSCRIBE_OPTIONS.checkKeys(options)
      signalsOf(action, undefined, options)
      return topics.subscribe(filter, onMessage, options)
    },
    publish: (topic: string, value: BodyValue, options: PublishOptions = NO_OPTIONS) => {
      PUBLISH_OPTIONS.checkKeys(options)
      return topics.publish(topic, value, options)
    },
  }
}
