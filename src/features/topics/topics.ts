/**
 * Topics of a node: checks what users ask for, and connects publisher and subscriber with the node.
 *
 * The promise: for each publisher and topic, a subscriber gets everything that was published since it
 * subscribed, in order and once, or a gap says what is missing. docs/topics.md explains it.
 */

import { ZmqnetError } from '../../errors.ts'
import type { BodyValue, MessageHeaders } from '../../node/api/messages.ts'
import type { PeerView } from '../../node/api/views.ts'
import {
  bodyAs,
  checkOptions,
  checkSchema,
  closedError,
  decodeBody,
  decodeHeaders,
  encodeBody,
  encodeHeaders,
  type Host,
  invalid,
  listenTo,
  milliseconds,
  NO_HEADERS,
  NO_OPTIONS,
  type StandardSchema,
  validate,
} from '../../node/host.ts'
import type {
  ForClient,
  OnMessage,
  Published,
  PublishOptions,
  SubscribeOptions,
  TopicSubscription,
} from './api.ts'
import { Clients } from './clients.ts'
import { Filters, filterFault, topicFault } from './filters.ts'
import { Forming } from './forming.ts'
import { Greetings, isAwake } from './greetings.ts'
import { Listeners } from './listeners.ts'
import { copyOf, isCount, type Message, unpackMessages } from './message.ts'
import {
  AskProgress,
  CHANGES,
  Changes,
  EFFORT,
  FETCH,
  Fetch,
  Fetched,
  FILTERS,
  Greeted,
  HEADS,
  Heads,
  MESSAGES,
  PROGRESS,
  Progress,
  WISHES,
  Wishes,
} from './messages.ts'
import { Origins } from './origins.ts'
import { Pace } from './pace.ts'
import { Publisher } from './publisher.ts'
import { ReceivedMessages } from './received-messages.ts'
import { Subscriber } from './subscriber.ts'
import type { Subscription, SubscriptionSettings } from './subscription.ts'

const DEFAULT_KEEP = 100
/** The most messages that are kept of one stream, and the longest history of a subscriber. */
const MAX_KEEP = 65_536
/** A message has to fit into what is kept (16 MiB), together with others. */
const MAX_MESSAGE_BYTES = 4 * 1024 * 1024
const REFRESH_MS = 1000
/** The part of the drain that is kept for subscribers who were met at the last moment. */
const LAST_MS = 500

export class Topics {
  readonly #host: Host
  readonly #origins: Origins
  readonly #pace: Pace
  readonly #listeners: Listeners
  readonly #greetings: Greetings
  readonly #forming: Forming
  readonly #publisher: Publisher
  readonly #subscriber: Subscriber
  readonly #clients = new Clients(this)
  readonly #schemas = new Filters<{ readonly name: string; readonly schema: StandardSchema }>()
  /** What ends with the node. */
  readonly #open = new Set<ReceivedMessages>()
  /** The peers as of their last events, or the last second. Publisher and subscriber read it. */
  readonly #peers = new Map<string, PeerView>()
  #met: Promise<void> | undefined
  #hasBegun = false
  #isClosed = false

  constructor(host: Host) {
    this.#host = host
    this.#origins = new Origins(host)
    this.#pace = new Pace(host, this.#origins.store)
    this.#listeners = new Listeners(host, this.#origins, this.#pace)
    this.#greetings = new Greetings(host, this.#peers)
    this.#forming = new Forming(host, (ms) => this.meet(ms))
    const parts = { host, origins: this.#origins, pace: this.#pace, listeners: this.#listeners }
    const deliver = (messages: readonly Message[]): void =>
      this.#subscriber.receive(host.name, host.incarnation, messages)
    this.#publisher = new Publisher({ ...parts, deliver }, this.#forming)
    this.#subscriber = new Subscriber({ ...parts, greetings: this.#greetings }, this.#peers)
    this.#answer()
  }

  async subscribe(
    filter: string,
    onMessage: OnMessage | undefined,
    options: SubscribeOptions & ForClient,
  ): Promise<TopicSubscription> {
    const { history = 0, self = true, onGap, signal, forClient } = options
    checkCount('history', history)
    let unlisten = (): void => {}
    const messages = new ReceivedMessages(() => {
      unlisten()
      this.#subscriber.unsubscribe(subscription)
      this.#open.delete(messages)
    })
    const handle = onMessage ?? messages.handle
    const subscription: Subscription = this.#subscribe({
      filter,
      history,
      self,
      isKeeper: false,
      onMessage: ({ topic, seq, at, body, headers: given }, { from, incarnation }, now) => {
        const decoded = forClient === undefined ? decodeBody(body) : ({ ok: true, value: body } as const)
        if (!decoded.ok)
          throw new Error(`Cannot read message ${seq} of "${from}" on "${topic}": ${decoded.error}`)
        const headers = given === undefined ? NO_HEADERS : decodeHeaders(given)
        return handle(decoded.value, { topic, from, incarnation, seq, ageMs: now - at, headers })
      },
      onGap,
    })
    this.#open.add(messages)
    if (signal !== undefined) unlisten = listenTo([signal], () => messages.close())
    forClient?.(() => {
      subscription.movedAt = this.#host.now
    })
    if (history > 0) void this.#awaitHistory(subscription)
    await this.#greetings.announce()
    return messages
  }

  /** Each member has told of its streams when it has answered the filters. Only then is the order known. */
  async #awaitHistory(subscription: Subscription): Promise<void> {
    subscription.pause(this)
    await this.#forming.wait()
    await this.#greetings.announce()
    const own = Number.isFinite(this.#origins.forgottenAt) ? [this.#host.name] : []
    for (const from of [...own, ...this.#greetings.forgetful]) subscription.gap({ from, reason: 'evicted' })
    subscription.resume(this)
    subscription.run()
  }

  keepFor(filter: string, keep = DEFAULT_KEEP): void {
    check('keep messages for', filter, filterFault(filter))
    checkCount('keep', keep)
    this.#subscribe({
      filter,
      history: MAX_KEEP,
      self: false,
      isKeeper: true,
      onMessage: (message, { from, incarnation }) => this.#origins.keep(from, incarnation, message, keep),
      onGap: () => {},
    })
    void this.#greetings.announce()
  }

  defineTopic(filter: string, schema: StandardSchema): void {
    check('define', filter, filterFault(filter))
    checkSchema(`define "${filter}"`, schema)
    this.#schemas.add(filter, { name: filter, schema })
  }

  /** It is not async, so that a message that waits makes no second promise. */
  publish(topic: string, value: BodyValue, options: PublishOptions, maxWaitMs?: number): Promise<Published> {
    try {
      return Promise.resolve(this.#publish(topic, value, options, maxWaitMs))
    } catch (error) {
      return Promise.reject(error)
    }
  }

  #publish(
    topic: string,
    value: BodyValue,
    options: PublishOptions,
    maxWaitMs?: number,
  ): Published | Promise<Published> {
    if (this.#isClosed) throw closedError(`publish on "${topic}"`, this.#host.name)
    // A topic that was used before is right.
    if (!this.#origins.own.logs.has(topic)) check('publish on', topic, topicFault(topic))
    if (options !== NO_OPTIONS) checkOptions(`publish on "${topic}"`, options)
    const { keep = DEFAULT_KEEP, expiry, until, whenSlow, headers = NO_HEADERS } = options
    checkCount('keep', keep)
    if (until !== undefined && until !== 'all' && until !== 'majority' && !isCount(until))
      throw invalid(`"until" is all, majority or a number, not ${String(until)}`)
    if (whenSlow !== undefined && whenSlow !== 'wait' && whenSlow !== 'skip')
      throw invalid(`"whenSlow" is wait or skip, not ${String(whenSlow)}`)
    const expiryMs = expiry === undefined ? Number.POSITIVE_INFINITY : milliseconds('expiry', expiry)
    const message = encode(topic, this.#checked(topic, value), headers)
    const { length } = message.body.bytes
    if (length > MAX_MESSAGE_BYTES) {
      const text = `Cannot publish on "${topic}": it has ${length} bytes, the limit is ${MAX_MESSAGE_BYTES}`
      throw new ZmqnetError({ code: 'TOO_LARGE', safeToRetry: false, message: text })
    }
    this.#begin()
    return this.#publisher.publish({
      topic,
      body: message.body,
      headers: message.headers,
      keep,
      isStrict: options.keep !== undefined,
      expiryMs,
      until,
      whenSlow,
      maxWaitMs,
      forFastest: whenSlow === undefined,
      forSlowest: whenSlow === 'wait' || (until !== undefined && whenSlow !== 'skip'),
    })
  }

  async ready(ms: number): Promise<void> {
    // Members that come later send their filters by themselves.
    this.#met ??= this.meet(ms)
    await this.#met
    this.#forming.confirm()
  }

  /** Asks the members for their filters that have not sent them yet. Takes at most `ms`. */
  async meet(ms: number): Promise<void> {
    const options = { ...EFFORT, deadline: Math.max(1, ms) }
    const asked = this.#host
      .peers()
      .filter((peer) => isAwake(peer) && this.#listeners.get(peer.name) === undefined)
    await Promise.all(
      asked.map(async ({ name }) => {
        const reply = await this.#host.call(WISHES, undefined, { ...options, to: name }).catch(() => {})
        const wishes = Wishes.decode(reply)
        if (wishes !== undefined && wishes.filters.length > 0 && this.#isMember(name))
          void this.#listeners.listen(name, wishes)
      }),
    )
  }

  /** The publishers send no more. What is on its way is still handled. */
  stop(): void {
    this.#publisher.outbox.flush()
    this.#subscriber.withdraw()
  }

  hasWork(): boolean {
    this.#publisher.outbox.flush()
    return this.#subscriber.isBusy || this.#clients.hasItems(this.#host.now)
  }

  hasOperations(): boolean {
    return this.#publisher.hasQueue
  }

  end(cutOff: (what: string, count: number) => void): void {
    cutOff('Messages on topics that still waited', this.#subscriber.cutOff())
    if (this.#forming.isUnfinished)
      cutOff('Published messages that still waited for this node to meet its mesh', this.#host.work.published)
    for (const messages of this.#open) messages.close()
    this.#clients.close()
    this.#forming.end()
  }

  /** Takes up to `ms`, until the subscribers have all that was published. */
  deliver(ms: number): Promise<void> | undefined {
    this.#isClosed = true
    this.#publisher.close()
    this.#pace.close()
    this.#publisher.outbox.flush()
    return ms > 0 && this.#origins.own.logs.size > 0 ? this.#finish(ms) : undefined
  }

  async #finish(ms: number): Promise<void> {
    const dueAt = this.#host.now + ms
    this.#host.after(ms / 2, () => this.#forming.end())
    await this.#forming.wait()
    await this.#forming.greeted(dueAt - Math.min(ms / 4, LAST_MS))
    await this.meet(dueAt - this.#host.now)
    await this.#listeners.finish(Math.max(1, dueAt - this.#host.now))
  }

  /** Call this before the filters of a peer change: what was published so far is not for the new ones. */
  #isMember(peer: string): boolean {
    this.#begin()
    this.#publisher.outbox.flush()
    this.#follow(peer)
    return this.#peers.has(peer)
  }

  async #greeted(peer: string, listen: () => Promise<void>): Promise<unknown> {
    if (!this.#isMember(peer)) throw new Error(`"${peer}" is not a member of the mesh`)
    await listen()
    const { now, incarnation: clock } = this.#host
    return Greeted.encode({
      now,
      clock,
      takesChanges: true,
      hasForgotten: Number.isFinite(this.#origins.forgottenAt),
    })
  }

  #subscribe(settings: SubscriptionSettings): Subscription {
    const { filter } = settings
    if (this.#isClosed) throw closedError(`subscribe to "${filter}"`, this.#host.name)
    check('subscribe to', filter, filterFault(filter))
    this.#begin()
    // What this node published before is not for this subscription.
    this.#publisher.outbox.flush()
    return this.#subscriber.subscribe(settings)
  }

  /** The value that the schemas give. */
  #checked(topic: string, given: BodyValue): BodyValue {
    let value = given
    for (const { schema } of this.#schemas.match(topic)) {
      const checked = validate(schema, value)
      if (checked.fault !== undefined)
        throw invalid(`Cannot publish on "${topic}": the value does not match its schema: ${checked.fault}`)
      value = checked.value
    }
    return value
  }

  /** The verbs between nodes. */
  #answer(): void {
    const host = this.#host
    host.handleReserved(MESSAGES, (bytes, { from }) => {
      const { incarnation, messages } = unpackMessages(bytes, host.now)
      if (messages.length > 0) this.#subscriber.receive(from, incarnation, messages)
    })
    host.handleReserved(HEADS, (body, { signal }) => this.#subscriber.learn(bodyAs(Heads, body), signal))
    host.handleReserved(FETCH, (body, { from }) =>
      Fetched.encode(
        this.#origins.read(bodyAs(Fetch, body), this.#listeners.get(from)?.wasSlow(host.now) === true),
      ),
    )
    host.handleReserved(WISHES, () => Wishes.encode(this.#greetings.wishes))
    host.handleReserved(FILTERS, (body, { from }) =>
      this.#greeted(from, () => this.#listeners.listen(from, bodyAs(Wishes, body))),
    )
    host.handleReserved(CHANGES, (body, { from }) =>
      this.#greeted(from, () => this.#listeners.change(from, bodyAs(Changes, body))),
    )
    host.handleReserved(PROGRESS, async (body, { from }) =>
      Progress.encode(await this.#subscriber.progress(from, bodyAs(AskProgress, body))),
    )
    this.#clients.answer(host)
  }

  /** Follows the peers, from the first use on: a node without topics does nothing for them. */
  #begin(): void {
    if (this.#hasBegun) return
    this.#hasBegun = true
    const host = this.#host
    for (const kind of ['peer:alive', 'peer:dead', 'peer:restarted', 'peer:left'] as const)
      host.on(kind, ({ peer }) => this.#follow(peer))
    host.on('member:forgotten', ({ member }) => {
      this.#greetings.forget(member)
      this.#follow(member)
    })
    host.on('link:up', ({ peer }) => {
      this.#greetings.forget(peer)
      this.#follow(peer)
    })
    host.every(REFRESH_MS, () => {
      this.#origins.expire()
      this.#readPeers()
      this.#refresh([...this.#peers.keys()])
      this.#forming.refresh()
      this.#pace.refresh()
      this.#clients.refresh(host.now)
    })
    this.#readPeers()
  }

  #readPeers(): void {
    this.#peers.clear()
    for (const peer of this.#host.peers()) this.#peers.set(peer.name, peer)
  }

  /**
   * Only this peer is looked at. Otherwise, the work of joining would grow with the square of the members.
   */
  #follow(name: string): void {
    const peer = this.#host.peer(name)
    if (peer === undefined) this.#peers.delete(name)
    else this.#peers.set(name, peer)
    this.#refresh([name])
  }

  #refresh(names: readonly string[]): void {
    for (const origin of this.#origins.follow(this.#peers)) this.#listeners.speakFor(origin)
    this.#subscriber.refresh()
    for (const name of names) {
      this.#listeners.follow(name, this.#peers.get(name))
      this.#greetings.refresh(name)
    }
  }
}

function encode(topic: string, value: BodyValue, headers: MessageHeaders): Pick<Message, 'body' | 'headers'> {
  try {
    // The user may change a Buffer after the call.
    const body =
      value instanceof Uint8Array ? ({ type: 'raw', bytes: copyOf(value) } as const) : encodeBody(value)
    return { body, headers: headers === NO_HEADERS ? undefined : encodeHeaders(headers) }
  } catch (cause) {
    const why = cause instanceof Error ? cause.message : String(cause)
    throw invalid(`Cannot publish on "${topic}": ${why}`, cause)
  }
}

function check(action: string, topic: unknown, fault: string | undefined): void {
  if (fault === undefined) return
  const shown = typeof topic === 'string' ? `"${topic.slice(0, 100)}"` : String(topic)
  throw invalid(`Cannot ${action} ${shown}: ${fault}`)
}

function checkCount(name: string, value: number): void {
  if (isCount(value) && value <= MAX_KEEP) return
  throw invalid(`"${name}" is a whole number from 0 to ${MAX_KEEP}, not ${String(value)}`)
}
