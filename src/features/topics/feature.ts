/**
 * Adds topics to nodes and clients.
 */

import type { BodyValue } from '../../node/api/messages.ts'
import { checkOptions, type Feature, invalid, KnownNames, NO_OPTIONS, signalsOf } from '../../node/host.ts'
import type { OnMessage, PublishOptions, SubscribeOptions, TopicsBackend } from './api.ts'
import { ClientTopics } from './clients.ts'
import { Topics } from './topics.ts'

export const topics: Feature = {
  forNode(host) {
    const own = new Topics(host)
    host.onReady((ms) => own.ready(ms))
    host.onClose(own)
    return { ...methodsOf(own), keepFor: own.keepFor.bind(own), defineTopic: own.defineTopic.bind(own) }
  },
  forClient(host) {
    const own = new ClientTopics(host)
    host.onClose(() => own.close())
    return methodsOf(own)
  },
}

const SUBSCRIBE_OPTIONS = new KnownNames('subscribe()', 'history self onGap signal')
const PUBLISH_OPTIONS = new KnownNames('publish()', 'headers keep expiry until whenSlow')

function methodsOf(backend: TopicsBackend): object {
  return {
    subscribe: async (
      filter: string,
      second: OnMessage | SubscribeOptions = {},
      third: SubscribeOptions = {},
    ) => {
      const [onMessage, options] = typeof second === 'function' ? [second, third] : [undefined, second]
      const action = `subscribe to "${String(filter)}"`
      if (typeof third === 'function') throw invalid(`Cannot ${action}: the handler comes before the options`)
      checkOptions(action, options)
      SUBSCRIBE_OPTIONS.checkKeys(options)
      signalsOf(action, undefined, options)
      return backend.subscribe(filter, onMessage, options)
    },
    publish: (topic: string, value: BodyValue, options: PublishOptions = NO_OPTIONS) => {
      if (options !== NO_OPTIONS) PUBLISH_OPTIONS.checkKeys(options)
      return backend.publish(topic, value, options)
    },
  }
}
