/**
 * Adds topics to nodes and clients.
 */

import type { BodyValue } from '../../node/api/messages.ts'
import {
  cannot,
  checkOptions,
  type Feature,
  type Host,
  KnownNames,
  NO_OPTIONS,
  signalsOf,
} from '../../node/host.ts'
import type { EngineSource } from '../store/engine.ts'
import type {
  KeepOptions,
  OnMessage,
  PublishOptions,
  ReadOptions,
  SubscribeOptions,
  TopicsBackend,
} from './api.ts'
import { ClientTopics } from './clients/client-topics.ts'
import { forEndpoints, makeWill } from './endpoints.ts'
import { foreignWildcardIn } from './protocol/filters.ts'
import { checkAs, readValue } from './reading.ts'
import { Topics } from './topics.ts'

export const topics: Feature = {
  forNode(host, { disk }) {
    const own = new Topics(host, () => {
      if (disk !== undefined) return (disk() as EngineSource).connect(host.network)
      const reason = 'this user has no state folder; name one with stateDir (--state-dir)'
      throw cannot('persist retained values', reason)
    })
    host.onReady((ms) => own.ready(ms))
    host.onClose(own)
    const keepFor = (filter: string, options: KeepOptions | number = {}): void => {
      const isObject = typeof options === 'object' && options !== null
      if (isObject) KEEP_OPTIONS.checkKeys(options)
      own.keepFor(filter, isObject ? options : { keep: options })
    }
    return {
      ...methodsOf(own, host),
      keepFor,
      will: makeWill.bind(undefined, own),
      defineTopic: own.defineTopic.bind(own),
      [Symbol.for('zmqnet.topics')]: forEndpoints(host, own),
    }
  },
  forClient(host) {
    const own = new ClientTopics(host)
    host.onClose(own)
    return methodsOf(own, host)
  },
}

const SUBSCRIBE_OPTIONS = new KnownNames('subscribe()', 'history retained as self onGap signal')
const PUBLISH_OPTIONS = new KnownNames('publish()', 'headers retain keep expiry until whenSlow')
const KEEP_OPTIONS = new KnownNames('keepFor()', 'keep persist')
const READ_OPTIONS = new KnownNames('retained()', 'as')

function methodsOf(backend: TopicsBackend, host: Pick<Host, 'lost'>): object {
  return {
    subscribe: async (
      filter: string,
      second: OnMessage | SubscribeOptions = {},
      third: SubscribeOptions = {},
    ) => {
      const [onMessage, options] = typeof second === 'function' ? [second, third] : [undefined, second]
      const action = `subscribe to "${String(filter)}"`
      if (typeof third === 'function') throw cannot(action, 'the handler comes before the options')
      checkOptions(action, options)
      SUBSCRIBE_OPTIONS.checkKeys(options)
      signalsOf(action, undefined, options)
      checkAs(options.as)
      const warning = foreignWildcardIn(String(filter))
      if (warning !== undefined) host.lost('foreign wildcard', warning)
      const { history, retained, as, self, onGap, signal } = options
      return backend.subscribe(filter, onMessage, {
        history,
        retained,
        as,
        self,
        onGap,
        signal,
      } as SubscribeOptions)
    },
    publish: (topic: string, value: BodyValue, options: PublishOptions = NO_OPTIONS) => {
      if (options !== NO_OPTIONS) PUBLISH_OPTIONS.checkKeys(options)
      return backend.publish(topic, value, options)
    },
    retained: async (topic: string, options: ReadOptions = {}) => {
      checkOptions(`read the value of "${String(topic)}"`, options)
      READ_OPTIONS.checkKeys(options)
      checkAs(options.as)
      const found = await backend.retained(topic)
      return found && readValue(found.body, options.as, { ...found, topic })
    },
  }
}
