/**
 * Evicts idle streams, so that a subscriber's memory does not grow with every topic ever used (T23).
 *
 * One timestamp per publisher, the horizon, replaces them. The subscription has received everything before
 * the horizon, and no evicted stream has had a message since, so a stream that becomes active resumes there.
 */

import type { PeerView } from '../../../node/api/views.ts'
import type { Host } from '../../../node/host.ts'
import { isLagging } from './parked-feeds.ts'
import type { PublisherState } from './publisher-state.ts'
import type { Feed, Subscription } from './subscription.ts'

const IDLE_MS = 300_000
/** Age of a new horizon. The one-minute margin to IDLE_MS absorbs clock error. */
const HORIZON_MS = 240_000
/** A publisher connected for this long has notified this node of every message that it missed (T4). */
const MIN_CONNECTED_MS = 60_000
/** A longer silence on the publisher's link, or a longer local stall, restarts MIN_CONNECTED_MS. */
const MAX_SILENCE_MS = 20_000
/**
 * Idle streams that a subscription keeps per publisher. Resuming an evicted stream costs a round trip, and a
 * subscription with no streams would get no gap when the publisher dies.
 */
const KEPT_STREAMS = 100

export interface IdleStreamsDeps {
  readonly host: Host<'metrics'>
  /** Resolves with the time on the publisher's clock, or undefined if it does not reply. */
  readClock(source: PublisherState): Promise<number | undefined>
  onForgotten(): void
}

export class IdleStreamSweeper {
  readonly #deps: IdleStreamsDeps

  constructor(deps: IdleStreamsDeps) {
    this.#deps = deps
  }

  /** Must be called periodically for each publisher. */
  check(source: PublisherState, peer: PeerView | undefined): void {
    const { now } = this.#deps.host
    const wasChecked = now - source.checkedAt < MAX_SILENCE_MS
    source.checkedAt = now
    if (!wasChecked) source.checkedSince = now
    if (!wasChecked || source.streams.size <= KEPT_STREAMS || !this.#isConnected(source, peer))
      source.inTouchSince = now
    else if (now - source.inTouchSince >= MIN_CONNECTED_MS) {
      source.inTouchSince = now
      if (idleFeedsOf(source, now).length + idleParkedTopics(source, now).length > 0)
        void this.#evictIdle(source, now)
    }
  }

  /** Checks both directions: the publisher sends on its own link, which can fail while ours works. */
  #isConnected({ publisher, incarnation, goneSince }: PublisherState, peer: PeerView | undefined): boolean {
    const { host } = this.#deps
    if (goneSince !== undefined) return false
    if (publisher === host.name) return true
    const isLinked = peer?.incarnation === incarnation && peer.link === 'open' && !peer.hung
    return isLinked && host.now - host.sessionHeardAt(publisher) < MAX_SILENCE_MS
  }

  async #evictIdle(source: PublisherState, now: number): Promise<void> {
    const { host, readClock, onForgotten } = this.#deps
    const { wallNow } = host
    const publisherNow = await readClock(source)
    if (publisherNow === undefined || host.now - now >= MAX_SILENCE_MS) return
    const horizon = {
      at: now - HORIZON_MS,
      wallAt: wallNow - HORIZON_MS,
      publisherAt: publisherNow - HORIZON_MS,
    }
    const settled = source.parked.subscriptions.filter(
      ({ announcedAt, parkedMissing }) => now - announcedAt >= IDLE_MS && parkedMissing === 0,
    )
    source.dropParked(settled, { topics: idleParkedTopics(source, now), horizon })
    source.forget(idleFeedsOf(source, now), horizon)
    onForgotten()
  }
}

function idleFeedsOf({ streams, checkedSince, parked }: PublisherState, now: number): Feed[] {
  const idle: Feed[] = []
  const counts = new Map<Subscription, number>()
  for (const [topic, { feeds }] of streams) {
    // The publisher keeps querying a stream's progress while any subscription is behind on it (T9).
    if (![...feeds.values()].every(isComplete) || parked.cohortsOf(topic)?.some(isLagging)) continue
    for (const feed of feeds.values()) {
      const { subscription, takenAt } = feed
      // A long stall is indistinguishable from a local clock jump, so it does not count as idle time.
      if (now - Math.max(takenAt, subscription.announcedAt, checkedSince) < IDLE_MS) continue
      // A parked feed with an unknown start would begin at the new horizon.
      if (subscription.parkedMissing > 0) continue
      const count = (counts.get(subscription) ?? 0) + 1
      counts.set(subscription, count)
      if (count > KEPT_STREAMS) idle.push(feed)
    }
  }
  return idle
}

function idleParkedTopics({ streams, checkedSince, parked }: PublisherState, now: number): string[] {
  return [...parked.topics('all')].filter(
    (topic) =>
      [...(streams.get(topic)?.feeds.values() ?? [])].every(isComplete) &&
      parked
        .cohortsOf(topic)
        ?.every((one) => !isLagging(one) && now - Math.max(one.takenAt, checkedSince) >= IDLE_MS),
  )
}

function isComplete({ reader, queued }: Feed): boolean {
  return queued === 0 && !reader.hasMissing
}
