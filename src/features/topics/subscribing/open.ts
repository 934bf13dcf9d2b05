/**
 * Opens subscriptions for applications, clients and endpoints. Connects each Subscription to its handler, its
 * history and its view of the retained values.
 */

import { coalesce, listenTo } from '../../../node/facades/async.ts'
import { checkFlag } from '../../../node/facades/checks.ts'
import { decodeHeaders, NO_HEADERS } from '../../../node/facades/wire.ts'
import type { BasicHost } from '../../../node/host.ts'
import type { About, OnMessage, SubscribeOptions } from '../api.ts'
import type { Message } from '../protocol/message.ts'
import { checkCount } from '../publishing/publication.ts'
import { aboutOf, checkAs, readValue, withoutAuthor } from '../reading.ts'
import { type Entry, usersHeadersOf } from '../retained/entry.ts'
import type { InterestHandle, RetainedValues } from '../retained/retained.ts'
import { MessageIterator } from './message-iterator.ts'
import { RetainedView } from './retained-view.ts'
import type { Subscription, SubscriptionSettings } from './subscription.ts'

/** For a retained value newer than this, the message may still be in flight, overtaken by a replica. */
const IN_FLIGHT_MS = 3000

export interface SubscribingDeps {
  readonly host: BasicHost
  readonly retained: RetainedValues
  /** Throws if the filter is invalid or the node has closed. */
  subscribe(settings: SubscriptionSettings): Subscription
  unsubscribe(subscription: Subscription): void
  onEnd(messages: MessageIterator): void
  /** Resolves when all reachable members have this node's filters. */
  announce(): Promise<void>
}

export interface Interest extends SubscribeOptions {
  /** Set when subscribing for a client. The handler then receives bodies undecoded. */
  readonly client?: { readonly isUnread: () => boolean; readonly isGone: () => boolean }
  /**
   * Set for an MQTT endpoint, which stores retained values for other nodes and applies backpressure only when
   * there is no other reader.
   */
  readonly endpoint?: { readonly persist: boolean; readonly outlastsStop: boolean } | undefined
}

export interface Opened {
  readonly messages: MessageIterator
  readonly subscription: Subscription
  /** Resolves when the retained values have been fetched from all reachable replicas. */
  readonly filled: Promise<void> | undefined
}

export function openSubscription(
  deps: SubscribingDeps,
  { filter, onMessage }: { filter: string; onMessage: OnMessage | undefined },
  interest: Interest,
): Opened {
  const { retained } = deps
  const { history = 0, self = true, retained: wantsValues = false, as, onGap } = interest
  const { signal, client, endpoint } = interest
  checkCount('history', history)
  checkFlag('retained', wantsValues)
  checkAs(as)
  const cleanups: (() => void)[] = [() => deps.onEnd(messages)]
  const messages = new MessageIterator(() => {
    for (const end of cleanups) end()
  })
  const handle = onMessage ?? messages.handle
  const deliver = (body: Message['body'], about: About): unknown =>
    client === undefined ? handle(readValue(body, as, about), withoutAuthor(about)) : handle(body, about)
  const view = wantsValues ? viewFor(deps, interest, deliver) : undefined
  let held: InterestHandle | undefined
  const subscription = deps.subscribe({
    filter,
    history,
    self,
    isKeeper: false,
    isPassive: endpoint !== undefined,
    parksFeeds: endpoint === undefined,
    outlastsStop: endpoint?.outlastsStop === true,
    isUnread: onMessage === undefined ? () => !messages.hasBegun : client?.isUnread,
    isStepped: () => onMessage === undefined && messages.isStepped,
    isGone: client?.isGone,
    precedesCalls: onMessage !== undefined && client === undefined && endpoint === undefined,
    sharesBodies: client !== undefined,
    replays: view,
    onMessage: (message, feed, now) => {
      const headers = message.headers === undefined ? NO_HEADERS : headersOf(message.headers)
      const entry = view && retained.arrive(message, feed, headers)
      if (entry !== undefined && !view?.admit(entry)) return undefined
      const about = aboutOf(message, feed, headers, now)
      if (endpoint !== undefined && Number.isFinite(message.expiresAt))
        Object.assign(about, { expiresInMs: message.expiresAt - now })
      return deliver(message.body, about)
    },
    onGap,
    onLack: () => held?.reportGap(),
  })
  cleanups.push(() => deps.unsubscribe(subscription))
  if (signal !== undefined) cleanups.push(listenTo([signal], () => messages.close()))
  if (view === undefined) return { messages, subscription, filled: undefined }
  try {
    const values = followValues(deps, { subscription, view, endpoint })
    held = values.held
    cleanups.push(values.end)
    return { messages, subscription, filled: values.filled }
  } catch (error) {
    messages.close()
    throw error
  }
}

function viewFor(
  { host, retained }: SubscribingDeps,
  { self = true, endpoint }: Interest,
  deliver: (body: Message['body'], about: About) => unknown,
): RetainedView {
  return new RetainedView(retained.cache.table, {
    getsAll: endpoint !== undefined,
    wants: ({ from, incarnation }) => self || from !== host.name || incarnation !== host.incarnation,
    give: (entry, replaces) =>
      deliver(copiedBody(entry), Object.assign(replayed(entry, host.now), endpoint && { replaces })),
    now: () => host.now,
  })
}

/** Delivers the current retained values first, except to an endpoint, whose devices request their own. */
function followValues(
  deps: SubscribingDeps,
  {
    subscription,
    view,
    endpoint,
  }: Pick<Interest, 'endpoint'> & { subscription: Subscription; view: RetainedView },
) {
  const { host, retained } = deps
  const { filter } = subscription.settings
  let isOpen = true
  let isStarting = endpoint !== undefined
  const mayBeInFlight = (topic: string): boolean =>
    endpoint !== undefined && host.now - (retained.cache.table.get(topic)?.at ?? 0) < IN_FLIGHT_MS
  const runSoon = coalesce(
    (run) => host.inNextTurn(run),
    () => {
      if (isOpen) subscription.run()
    },
  )
  const changed = (topic: string, isLive: boolean): void => {
    if (isStarting) return
    const isExpected = isLive || subscription.queued > subscription.handed || mayBeInFlight(topic)
    view.changed(topic, isExpected)
    if (!isExpected) runSoon()
  }
  const held = retained.hold({
    filter,
    isKeeper: endpoint !== undefined,
    persists: endpoint?.persist === true,
    changed,
  })
  const refresh = (): void => {
    view.refresh(subscription)
    subscription.run()
  }
  retained.refreshes.add(refresh)
  if (endpoint === undefined) subscription.pause(view)
  const fill = async (): Promise<void> => {
    // Announce first, so that any value published after the pull arrives as a message.
    await deps.announce()
    await held.pull()
    if (!isOpen) return
    isStarting = false
    const present = retained.cache.table.matching([filter])
    if (endpoint !== undefined) return view.skip(present)
    for (const { topic } of present) view.changed(topic, false)
    subscription.resume(view)
    subscription.run()
  }
  const end = (): void => {
    isOpen = false
    retained.refreshes.delete(refresh)
    view.close()
    held.end()
  }
  return { held, end, filled: fill() }
}

let last = { bytes: new Uint8Array(0), headers: NO_HEADERS }

/** Reuses the last decoded headers, which are frozen, because consecutive messages often repeat them. */
function headersOf(bytes: Uint8Array): typeof NO_HEADERS {
  let isSame = bytes.length === last.bytes.length
  for (let at = bytes.length - 1; isSame && at >= 0; at -= 1) isSame = bytes[at] === last.bytes[at]
  if (!isSame) last = { bytes: new Uint8Array(bytes), headers: decodeHeaders(bytes) }
  return last.headers
}

/** Copies the body, because a handler may mutate the bytes that it receives. */
export function copiedBody({ body }: Entry): Message['body'] {
  return { type: body.type, bytes: Buffer.from(body.bytes) }
}

export function replayed(entry: Entry, now: number): About {
  const { topic, from, incarnation, seq, at } = entry
  const headers = usersHeadersOf(entry)
  return { topic, from, incarnation, seq, ageMs: now - at, headers, retained: true, replayed: true }
}
