/**
 * How far a subscription is in its streams. Two nodes get a message at different moments, so they compare
 * their positions when one takes over a consumer of the other.
 */

import { type Host, until } from '../../../node/host.ts'
import type { Position } from '../api.ts'
import type { Subscriber } from './subscriber.ts'
import type { Feed, Subscription } from './subscription.ts'

/** A node that lags further behind a stream has been cut off from its publisher. */
const RECENT_MS = 60_000
const CHECK_MS = 2

export class Positions {
  readonly #host: Host
  readonly #subscription: Subscription
  readonly #subscriber: Subscriber

  constructor(host: Host, subscription: Subscription, subscriber: Subscriber) {
    this.#host = host
    this.#subscription = subscription
    this.#subscriber = subscriber
  }

  recent(filters: readonly string[]): Position[] {
    const { now } = this.#host
    return this.#subscriber
      .feedsOf(this.#subscription, filters)
      .filter(({ takenAt }) => now - takenAt < RECENT_MS)
      .map((feed) => positionOf(feed, takenOf(feed), now - feed.takenAt))
  }

  async reach(given: readonly Position[], filters: readonly string[], ms: number): Promise<boolean> {
    const host = this.#host
    const subscribedMs = host.now - this.#subscription.since
    let open = given.filter(({ ageMs }) => ageMs <= subscribedMs)
    for (const feed of this.#subscriber.feedsOf(this.#subscription, filters))
      if (takenOf(feed) < feed.reader.last) open.push(positionOf(feed, feed.reader.last, 0))
    const isReached = (): boolean => {
      open = open.filter((position) => this.#isBefore(position))
      return open.length === 0
    }
    return await until(host, isReached, { withinMs: ms, everyMs: CHECK_MS })
  }

  /** The first message of a stream can come only while its publisher lives. */
  #isBefore(position: Position): boolean {
    const feed = this.#subscriber.feedOf(this.#subscription, position)
    if (feed !== undefined) return takenOf(feed) < position.seq
    const peer = this.#host.peer(position.from)
    if (peer === undefined) return position.from !== this.#host.name
    const known = peer.incarnation ?? 0
    return known < position.incarnation || (known === position.incarnation && peer.state === 'alive')
  }
}

function takenOf({ taken, queued, reader }: Feed): number {
  return queued > 0 && taken > 0 ? taken : Math.max(0, reader.next - 1 - queued)
}

function positionOf({ from, incarnation, reader }: Feed, seq: number, ageMs: number): Position {
  return { from, incarnation, topic: reader.topic, seq, ageMs }
}
