/**
 * Answers a publisher's query about how far this node's handlers have progressed (T9).
 */

import type { BasicHost } from '../../../node/host.ts'
import {
  type HighWaterMark,
  HOPELESS_MS,
  Lacking,
  type Progress,
  type ProgressQuery,
  Taken,
} from '../protocol/verbs.ts'
import type { PublisherState } from './publisher-state.ts'
import type { Feed, Subscription } from './subscription.ts'

/** Maximum delay of a reply, so that the publisher knows that this node is alive. */
const MAX_WAIT_MS = 1000

export interface ProgressDeps {
  readonly host: BasicHost
  readonly source: PublisherState
  /** Returns the subscriptions with this filter that receive the publisher's messages. */
  subscriptionsTo(filter: string): readonly Subscription[]
  /** Records that messages exist up to these high-water marks. */
  know(heads: readonly HighWaterMark[]): void
}

export function answerProgress(
  deps: ProgressDeps,
  { level, asks, isEarly }: ProgressQuery,
): Progress | Promise<Progress> {
  const { host, source } = deps
  const answer = (): Progress => ({
    answers: asks.map(({ filter, parts }) => {
      const all = deps.subscriptionsTo(filter)
      const levels = parts.map((heads) =>
        levelOf(all, host.now, (each) => blockerOf(source, each, heads) === undefined),
      )
      const lacking = parts.map((heads, index) =>
        levels[index] === Taken.byAll ? 0 : lackingOf(deps, all, heads),
      )
      return { levels, isReading: all.some((each) => isReading(each, host.now)), lacking }
    }),
  })
  const { filter = '', parts: [heads = []] = [] } = asks[0] ?? {}
  const hasTaken = (subscription: Subscription): boolean => {
    const { feed, last } = blockerOf(source, subscription, heads) ?? {}
    if (feed !== undefined && last !== undefined) wakeAt(source, feed, last)
    return last === undefined
  }
  const isReached = (): boolean => levelOf(deps.subscriptionsTo(filter), host.now, hasTaken) >= level
  if (isReached()) return answer()
  return new Promise((resolve) => {
    const check = (isOver = false): void => {
      if (!isOver && !isReached()) return
      stop()
      source.waits.delete(check)
      resolve(answer())
    }
    const stop = host.after(MAX_WAIT_MS, () => {
      // Treat the messages as missing only now. Until the timeout, they may have been in flight.
      if (isEarly !== true) deps.know(heads)
      check(true)
    })
    source.waits.add(check)
  })
}

function isReading(subscription: Subscription, now: number): boolean {
  const { isKeeper, isPassive } = subscription.settings
  return !isKeeper && isPassive !== true && !subscription.isUnread && !subscription.isStuck(now)
}

/** Returns the bits of `Lacking` for the subscriptions that could still read these messages. */
function lackingOf(
  { host, source }: ProgressDeps,
  all: readonly Subscription[],
  heads: readonly HighWaterMark[],
): number {
  let bits = 0
  for (const subscription of all) {
    const { isKeeper, isPassive, isHolder, isGone } = subscription.settings
    // The publisher knows better whether a group has a worker: a hung one counts too.
    const hasNoReader = isHolder !== true && isGone?.() === true
    const isHopeless = hasNoReader || (subscription.isBusy && host.now - subscription.movedAt >= HOPELESS_MS)
    if (isKeeper || isPassive === true || subscription.isUnread || isHopeless) continue
    if (blockerOf(source, subscription, heads, lastBuffered) !== undefined)
      bits |= isHolder === true ? Lacking.group : Lacking.reader
  }
  return bits
}

function levelOf(
  all: readonly Subscription[],
  now: number,
  hasTaken: (each: Subscription) => boolean,
): number {
  const behind = new Set(all.filter((each) => !hasTaken(each)))
  if (behind.size === 0) return Taken.byAll
  if ([...behind].every((each) => each.isStuck(now))) return Taken.byAllButStuck
  const readers = all.filter((each) => isReading(each, now))
  const leaders = readers.length > 0 ? readers : all.filter(({ isUnread }) => isUnread)
  return leaders.some((each) => !behind.has(each)) ? Taken.byFastest : Taken.byNone
}

/** Finds a stream whose high-water mark the handler has not reached. Tries the last, likeliest one first. */
function blockerOf(
  source: PublisherState,
  subscription: Subscription,
  heads: readonly HighWaterMark[],
  lastOf = lastTaken,
): { readonly feed: Feed | undefined; readonly last: number } | undefined {
  for (let index = heads.length - 1; index >= 0; index -= 1) {
    const { topic, last } = heads[index] as HighWaterMark
    const feed = source.streams.get(topic)?.feeds.get(subscription)
    const taken = feed ? lastOf(feed) : (source.parked.find(topic, subscription)?.next ?? 0) - 1
    if (taken < last) return { feed, last }
  }
  return undefined
}

/** Returns the last sequence number consumed. For an unread iterator, buffered messages count (T11). */
function lastTaken({ queued, taken, reader, subscription }: Feed): number {
  return queued > 0 && !subscription.isUnread ? taken : reader.next - 1
}

function lastBuffered({ reader }: Feed): number {
  return reader.next - 1
}

function wakeAt(source: PublisherState, feed: Feed, seq: number): void {
  feed.mark = feed.onMark === undefined ? seq : Math.min(feed.mark, seq)
  feed.onMark ??= () => {
    feed.onMark = undefined
    source.changed()
  }
}
