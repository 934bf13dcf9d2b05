/**
 * The position of a subscription in each of its streams. Two nodes receive a message at different times, so
 * they compare positions when a consumer moves from one to the other.
 */

import { until } from '../../../node/facades/async.ts'
import type { Host } from '../../../node/host.ts'
import type { Attachment, Position } from '../api.ts'
import type { Subscriber } from './subscriber.ts'
import type { Feed, Subscription } from './subscription.ts'

/** Older positions are omitted: a node that lags this far behind is cut off from the publisher. */
const RECENT_MS = 60_000
const CHECK_MS = 2

export function positionsOf(
  host: Host<'loop' | 'members'>,
  subscription: Subscription,
  subscriber: Subscriber,
): Pick<Attachment, 'positions' | 'reach'> {
  /** True if the position is not reached yet. A new stream is awaited only while its publisher lives. */
  const isBefore = (position: Position): boolean => {
    const feed = subscriber.feedOf(subscription, position)
    if (feed !== undefined) return takenOf(feed) < position.seq
    const peer = host.peer(position.from)
    if (peer === undefined) return position.from !== host.name
    const known = peer.incarnation ?? 0
    return known < position.incarnation || (known === position.incarnation && peer.state === 'alive')
  }
  return {
    positions(filters) {
      const { now } = host
      return subscriber
        .feedsOf(subscription, filters)
        .filter(({ takenAt }) => now - takenAt < RECENT_MS)
        .map((feed) => positionOf(feed, takenOf(feed), now - feed.takenAt))
    },
    async reach(given, filters, ms) {
      const subscribedMs = host.now - subscription.since
      let pending = given.filter(({ ageMs }) => ageMs <= subscribedMs)
      for (const feed of subscriber.feedsOf(subscription, filters))
        if (takenOf(feed) < feed.reader.last) pending.push(positionOf(feed, feed.reader.last, 0))
      const isReached = (): boolean => {
        pending = pending.filter(isBefore)
        return pending.length === 0
      }
      return await until(host.awake, isReached, { withinMs: ms, everyMs: CHECK_MS })
    },
  }
}

function takenOf({ taken, queued, reader }: Feed): number {
  return queued > 0 && taken > 0 ? taken : Math.max(0, reader.next - 1 - queued)
}

function positionOf({ from, incarnation, reader }: Feed, seq: number, ageMs: number): Position {
  return { from, incarnation, topic: reader.topic, seq, ageMs }
}
