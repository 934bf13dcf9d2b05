/**
 * Topics for clients (T5). The node of a client publishes, subscribes and keeps messages for it, so a client
 * may end as soon as it has published.
 *
 * A client asks again and again for what has arrived. Each request says which items it has, so the reply can
 * be lost without harm, and says what it subscribes to, so a node that has restarted can go on. The items
 * have numbers. When the number of a client is not the one that its node expects, the client has missed
 * something.
 */

import { trim } from '../../base/trim.ts'
import { ZmqnetError } from '../../errors.ts'
import type { BodyValue, CallOptions } from '../../node/api/messages.ts'
import type { Body } from '../../node/host.ts'
import {
  answer,
  bodyAs,
  type ClientHost,
  detached,
  type Host,
  inUsersTerms,
  PUBLISH_VERB,
  RETAINED_VERB,
  type ReservedHandler,
  resultOf,
  SUBSCRIBE_VERB,
} from '../../node/host.ts'
import type {
  About,
  OnMessage,
  Published,
  PublishOptions,
  SubscribeOptions,
  TopicSubscription,
  TopicsBackend,
} from './api.ts'
import { ClientPublish, ClientSubscribe } from './messages.ts'
import { type As, readValue } from './reading.ts'
import { ReceivedMessages } from './subscribing/received-messages.ts'
import type { Gap } from './subscribing/subscription.ts'
import { CURES } from './subscribing/subscription.ts'

/** The node answers after this time, even when nothing has arrived. */
const ANSWER_MS = 10_000
/** A client that was not heard for this long is gone. */
const IDLE_MS = 60_000
/** A client that could not reach its node asks again after this time. */
const AGAIN_MS = 1000
/** How often a client says that its handler gets on. It is well below STUCK_MS. */
const MOVED_MS = 2000
const MAX_DESKS = 4096
/** When the items of a subscription have this size, the next message waits for the client. */
const MAX_BYTES = 512 * 1024
/** Each item counts as its body and this, so there are at most 1024 messages. */
const ITEM_BYTES = 512
/** Every client takes a reply of this size (protocol.md, B61). A larger one has only one item. */
const MAX_REPLY_BYTES = 1024 * 1024

/** The value is encoded on its own, because it may be nested as deeply as a body allows. */
type Item = { readonly body: Body; readonly about: About } | { readonly gap: Gap }

/** What a client gets: the number of the next item, and the items from there on. */
interface Items {
  readonly next: number
  readonly items: readonly Item[]
}

/** One subscription of a client, at its node. */
class Desk {
  readonly #items: Item[] = []
  #bytes = 0
  /** The number of the first item here. */
  #next: number
  /** When the client was last heard. */
  askedAt: number
  #release = (): void => {}
  /** Ends the wait of the last request. */
  #answer = (): void => {}
  subscription: TopicSubscription | undefined
  moved = (): void => {}
  isUnread = false

  /** Each desk begins with another number, so that it notices a client that comes from an earlier desk. */
  constructor(next: number, now: number) {
    this.#next = next
    this.askedAt = now
  }

  get hasItems(): boolean {
    return this.#items.length > 0 && !this.isUnread
  }

  add(item: Item): void {
    this.#items.push(item)
    this.#bytes += sizeOf(item)
    this.#answer()
  }

  /** Waits until the client has taken some items, if there are too many. Only one message at a time waits. */
  room(): Promise<void> | undefined {
    if (this.#bytes < MAX_BYTES) return undefined
    return new Promise((resolve) => {
      this.#release = resolve
    })
  }

  /** Gives the items from `next` on, as soon as there is one. The client has all that came before. */
  async read(next: number, now: number): Promise<Items> {
    this.askedAt = now
    const taken = next - this.#next
    if (taken < 0 || taken > this.#items.length) return { next: this.#next, items: [] }
    for (const item of this.#items.splice(0, taken)) this.#bytes -= sizeOf(item)
    this.#next = next
    if (this.#bytes < MAX_BYTES) this.#release()
    if (this.#items.length === 0) {
      await new Promise<void>((resolve) => {
        this.#answer()
        this.#answer = resolve
      })
    }
    return { next: this.#next, items: fitting(this.#items) }
  }

  /** Answers a request that has waited for long. Gives whether the client still asks. */
  refresh(now: number): boolean {
    if (now - this.askedAt >= ANSWER_MS) this.#answer()
    return now - this.askedAt < IDLE_MS
  }

  close(): void {
    this.subscription?.close()
    this.#answer()
    this.#release()
  }
}

function sizeOf(item: Item): number {
  return ITEM_BYTES + ('gap' in item ? 0 : item.body.bytes.length)
}

/** The first items, as many as fit into one reply. */
function fitting(items: readonly Item[]): Item[] {
  let bytes = 0
  const end = items.findIndex((item) => {
    const texts =
      'gap' in item ? (item.gap.topic ?? '') : item.about.topic + JSON.stringify(item.about.headers)
    // A character has up to three bytes in UTF-8.
    bytes += sizeOf(item) + 3 * texts.length
    return bytes > MAX_REPLY_BYTES
  })
  return items.slice(0, end === -1 ? items.length : Math.max(1, end))
}

/** The clients of a node. */
export class Clients {
  readonly #topics: TopicsBackend
  readonly #desks = new Map<string, Desk>()

  constructor(topics: TopicsBackend) {
    this.#topics = topics
  }

  answer(host: Host): void {
    const publish: ReservedHandler = (body, { remainingMs }) => {
      const { topic, value, options } = bodyAs(ClientPublish, body)
      return answer(() => this.#topics.publish(topic, value, options, remainingMs / 2))
    }
    const subscribe: ReservedHandler = (body, { from }) =>
      answer(() => this.#serve(host, from, bodyAs(ClientSubscribe, body)))
    host.handleReserved(PUBLISH_VERB, publish, { forClients: true })
    host.handleReserved(SUBSCRIBE_VERB, subscribe, { forClients: true })
    const read: ReservedHandler = (topic) =>
      answer(async () =>
        topic === undefined ? null : ((await this.#topics.retained(topic as string)) ?? null),
      )
    host.handleReserved(RETAINED_VERB, read, { forClients: true })
  }

  /** Opens the subscription of a client, gives what has arrived since its last request, or ends it. */
  async #serve(
    host: Host,
    client: string,
    { id, filter, history, next, hasMoved, retained = false, isUnread = false }: ClientSubscribe,
  ): Promise<Items | undefined> {
    const key = `${client} ${id}`
    const known = this.#desks.get(key)
    if (known !== undefined) known.isUnread &&= isUnread
    if (next === 'end') {
      known?.close()
      this.#desks.delete(key)
      return undefined
    }
    if (next === 'busy') {
      if (known !== undefined) known.askedAt = host.now
      if (hasMoved) known?.moved()
      return undefined
    }
    if (known !== undefined) return known.read(next, host.now)
    const desk = new Desk(1 + host.random.below(2 ** 32), host.now)
    desk.isUnread = isUnread
    const onMessage: OnMessage = (body, about) => {
      desk.add({ body, about })
      return desk.room()
    }
    const onGap = (gap: Gap): void => desk.add({ gap })
    desk.subscription = await this.#topics.subscribe(filter, onMessage, {
      history,
      retained,
      onGap,
      forClient: (moved) => Object.assign(desk, { moved }),
      isUnread: () => desk.isUnread,
    })
    this.#desks.set(key, desk)
    trim(this.#desks, MAX_DESKS, (oldest) => oldest.close())
    return desk.read(next, host.now)
  }

  /** Whether a client that still asks has not confirmed some messages. */
  hasItems(now: number): boolean {
    return [...this.#desks.values()].some(({ hasItems, askedAt }) => hasItems && now - askedAt <= ANSWER_MS)
  }

  refresh(now: number): void {
    for (const [key, desk] of this.#desks) {
      if (desk.refresh(now)) continue
      desk.close()
      this.#desks.delete(key)
    }
  }

  close(): void {
    for (const desk of this.#desks.values()) desk.close()
    this.#desks.clear()
  }
}

const ASK: CallOptions = { timeout: 2 * ANSWER_MS, deadline: 2 * ANSWER_MS, idempotent: true }

type Wish = Pick<ClientSubscribe, 'id' | 'filter' | 'history' | 'retained'>

/** The desk of one subscription, as its client sees it. At each node, it is another one. */
class RemoteDesk {
  isUnread = false
  readonly #client: ClientHost
  readonly #wish: Wish
  readonly #ended: AbortSignal
  #moves = 0
  #left = new AbortController()
  #options: CallOptions

  constructor(client: ClientHost, wish: Wish, ended: AbortSignal) {
    this.#client = client
    this.#wish = wish
    this.#ended = ended
    this.#options = { ...ASK, signal: AbortSignal.any([ended, this.#left.signal]) }
  }

  async ask(next: number): Promise<Items> {
    return resultOf(await this.#client.call(SUBSCRIBE_VERB, this.#order(next), this.#options))
  }

  tell(what: 'busy' | 'end', hasMoved = false): void {
    this.#client.call(SUBSCRIBE_VERB, this.#order(what, hasMoved), { to: this.#client.node }).catch(() => {})
  }

  /** The client moves on. A node that closes need not wait until it has taken its messages. */
  leave(): void {
    this.#left.abort()
    this.tell('end')
    this.#moves += 1
    this.#left = new AbortController()
    this.#options = { ...ASK, signal: AbortSignal.any([this.#ended, this.#left.signal]) }
  }

  /** With another id after each move, a client that returns never gets messages that it had elsewhere. */
  #order(next: ClientSubscribe['next'], hasMoved?: boolean): BodyValue {
    const id = `${this.#wish.id} ${this.#moves}`
    return ClientSubscribe.encode({
      ...this.#wish,
      id,
      next,
      hasMoved: hasMoved ?? (this.#wish.retained === undefined ? undefined : false),
      ...(this.isUnread && { hasMoved: false, retained: this.#wish.retained ?? false, isUnread: true }),
    })
  }
}

/** Topics of a client. */
export class ClientTopics {
  readonly #client: ClientHost
  readonly #closing = new AbortController()
  #subscriptions = 0

  constructor(client: ClientHost) {
    this.#client = client
  }

  async publish(topic: string, value: BodyValue, options: PublishOptions): Promise<Published> {
    const order = ClientPublish.encode({ topic, options, value })
    const answered = await this.#client.call(PUBLISH_VERB, order).catch((error: Error) => {
      inUsersTerms(error, PUBLISH_VERB, `publish on "${topic}"`)
      throw error
    })
    const published = resultOf<Published>(answered)
    if (options?.retain !== true || published.unsaved !== undefined) return published
    const message = `Cannot retain "${topic}": ${this.#tooOld}; it was published as an ordinary message`
    throw new ZmqnetError({ code: 'REJECTED', outcome: 'handled', safeToRetry: false, message })
  }

  /** Without a topic, it only finds out whether the node has retained values. */
  async retained(topic: string | undefined): ReturnType<TopicsBackend['retained']> {
    const action = topic === undefined ? 'subscribe to retained values' : `read the value of "${topic}"`
    const answered = await this.#client
      .call(RETAINED_VERB, topic, { idempotent: true })
      .catch((error: ZmqnetError) => {
        inUsersTerms(error, RETAINED_VERB, action)
        if (error.code === 'UNKNOWN_VERB') error.message = `Cannot ${action}: ${this.#tooOld}`
        throw error
      })
    return resultOf<Awaited<ReturnType<TopicsBackend['retained']>>>(answered) ?? undefined
  }

  get #tooOld(): string {
    return `"${this.#client.node}" runs a release without retained values; upgrade it`
  }

  async subscribe(
    filter: string,
    onMessage: OnMessage | undefined,
    { history = 0, retained, as, onGap = (gap) => this.#warn(filter, gap), signal }: SubscribeOptions,
  ): Promise<TopicSubscription> {
    if (retained === true) await this.retained(undefined)
    this.#subscriptions += 1
    const ended = new AbortController()
    const signals = [ended.signal, this.#closing.signal, ...(signal === undefined ? [] : [signal])]
    const anyEnd = AbortSignal.any(signals)
    const id = `${this.#client.incarnation} ${this.#subscriptions}`
    const desk = new RemoteDesk(this.#client, { id, filter, history, retained }, anyEnd)
    desk.isUnread = onMessage === undefined
    const { next } = await desk.ask(0)
    const unfollow = this.#client.onLeave?.(() => desk.leave())
    // While a handler runs, the client does not ask for more.
    const stop = this.#client.every(IDLE_MS / 3, () => desk.tell('busy'))
    const messages = new ReceivedMessages(() => {
      stop()
      unfollow?.()
      ended.abort()
      desk.tell('end')
    })
    messages.onBegin = () => {
      desk.isUnread = false
      desk.tell('busy', true)
    }
    anyEnd.addEventListener('abort', () => messages.close(), { once: true })
    const failed = (from: string, error: unknown): void =>
      this.#client.failed(`the handler of "${filter}" failed on a message from ${from}`, error)
    const guard = guarded({ onMessage: onMessage ?? messages.handle, onGap, as }, failed)
    let toldAt = this.#client.now
    const hand = (item: Item): Promise<void> => {
      if (this.#client.now - toldAt >= MOVED_MS) {
        toldAt = this.#client.now
        desk.tell('busy', true)
      }
      return guard(item)
    }
    detached(() => this.#read(next, desk, hand, anyEnd)).catch((error: unknown) => {
      if (onMessage !== undefined) this.#client.failed(`the subscription to "${filter}" has ended`, error)
      messages.fail(error)
    })
    return messages
  }

  #warn(filter: string, { from, reason }: Gap): void {
    const cure = CURES[reason]
    if (cure !== undefined)
      this.#client.lost(reason, `messages of ${from} on "${filter}" are missing: ${reason}; ${cure}`)
  }

  /** Ends all subscriptions. */
  close(): void {
    this.#closing.abort()
  }

  async #read(
    first: number,
    desk: RemoteDesk,
    hand: (item: Item) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    let from = this.#client.node
    for (let next = first; !signal.aborted; ) {
      const reply = await desk.ask(next).catch((error) => this.#pauseAfter(error))
      if (reply === undefined) continue
      const lost = from
      from = this.#client.node
      // The node did not have the subscription for a while, and does not know what was published meanwhile.
      if (reply.next !== next) await hand({ gap: { from: lost, reason: 'interrupted' } })
      next = reply.next
      for (const item of reply.items) {
        if (signal.aborted) return
        await hand(item)
        next += 1
      }
    }
  }

  /** Waits, because the node may come back. Throws the error of a node that is there, but does not serve. */
  async #pauseAfter(error: ZmqnetError): Promise<undefined> {
    if (error.code === 'REFUSED' || error.code === 'HANDLER_FAILED') throw error
    // The client has moved on, or the subscription has ended.
    if (error.code !== 'ABORTED') await this.#client.pause(AGAIN_MS)
  }
}

/** Gives an item to the user's code. Its errors are reported, and the next item comes all the same. */
function guarded(
  { onMessage, onGap, as }: { onMessage: OnMessage; onGap(gap: Gap): void; as: As },
  failed: (from: string, error: unknown) => void,
): (item: Item) => Promise<void> {
  return async (item) => {
    try {
      await ('gap' in item ? onGap(item.gap) : onMessage(readValue(item.body, as, item.about), item.about))
    } catch (error) {
      failed('gap' in item ? item.gap.from : item.about.from, error)
    }
  }
}
