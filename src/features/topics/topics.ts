/**
 * Topics of a node: checks what users ask for, and connects publisher and subscriber with the node.
 *
 * The promise: for each publisher and topic, a subscriber gets everything that was published since it
 * subscribed, in order and once, or a gap says what is missing. docs/reference/topics.md explains it.
 */

import type { BodyValue } from '../../node/api/messages.ts'
import type { PeerView } from '../../node/api/views.ts'
import {
  type Body,
  bodyAs,
  cannot,
  checkSchema,
  closedError,
  covers,
  type Host,
  Refusal,
  type StandardSchema,
  validate,
} from '../../node/host.ts'
import type { Engine } from '../store/engine.ts'
import type { KeepOptions, OnMessage, Published, PublishOptions, TopicSubscription } from './api.ts'
import { ServedClients } from './clients/serving.ts'
import { Giver } from './handover/giver.ts'
import { isOld } from './handover/members.ts'
import { Taker } from './handover/taker.ts'
import { Origins } from './history/origins.ts'
import { Filters, filterFault, topicFault } from './protocol/filters.ts'
import { type Message, unpackMessages } from './protocol/message.ts'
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
} from './protocol/verbs.ts'
import { Forming } from './publishing/forming.ts'
import type { Gate, GateParts } from './publishing/gate.ts'
import { Listeners } from './publishing/listeners.ts'
import { Pace } from './publishing/pace.ts'
import { check, checkCount, checkFlag, DEFAULT_KEEP, MAX_KEEP, orderOf } from './publishing/publication.ts'
import { type Holders, type Publication, Publisher, withOwnBytes } from './publishing/publisher.ts'
import { UnknownFilters } from './publishing/unknown-filters.ts'
import { Retained } from './retained/retained.ts'
import { Greetings, isAwake } from './subscribing/greetings.ts'
import { copiedBody, type Interest, type Opened, openSubscription } from './subscribing/open.ts'
import type { ReceivedMessages } from './subscribing/received-messages.ts'
import { Subscriber } from './subscribing/subscriber.ts'
import type { Subscription, SubscriptionSettings } from './subscribing/subscription.ts'
import { Wills } from './wills/wills.ts'

const REFRESH_MS = 1000
/** The part of the drain that is kept for subscribers who were met at the last moment. */
const LAST_MS = 500
/** A publication may be on its way for so many refreshes. These stand still while the program computes. */
const UNDER_WAY_REFRESHES = 2
const EXITS = 'The process exits just after a publication, which may be lost; await node.close() first'
const NEW_SEEDS =
  'Published messages may have missed subscribers, because the seeds have just started and may not know ' +
  'all members yet; give close() a longer "drain", 5000 ms or more'

export class Topics {
  readonly values: Retained
  readonly wills: Wills
  readonly subscriber: Subscriber
  /** While the node closes: the filters of its groups that take no more messages. */
  readonly closedFilters = new Set<string>()
  readonly #host: Host
  readonly #origins: Origins
  readonly #pace: Pace
  readonly #listeners: Listeners
  readonly #unknown: UnknownFilters
  readonly #greetings: Greetings
  readonly #forming: Forming
  readonly #publisher: Publisher
  readonly #taker: Taker
  readonly #giver: Giver
  readonly #clients: ServedClients
  readonly #schemas = new Filters<{ readonly name: string; readonly schema: StandardSchema }>()
  /** What ends with the node. */
  readonly #open = new Set<ReceivedMessages>()
  /** The peers as of their last events, or the last second. Publisher and subscriber read it. */
  readonly #peers = new Map<string, PeerView>()
  #met: Promise<void> | undefined
  #gate: Gate | undefined
  #hasBegun = false
  #refreshesUnderWay = 0
  #isClosed = false

  /** `openDisk` throws when this node has no folder for retained values. */
  constructor(host: Host, openDisk: () => Engine) {
    this.#host = host
    this.#origins = new Origins(host)
    this.#pace = new Pace(host, this.#origins.memory)
    this.#listeners = new Listeners(host, this.#origins, this.#pace)
    this.#unknown = new UnknownFilters(host, this.#listeners)
    this.#greetings = new Greetings(host, this.#peers)
    this.#forming = new Forming(host, (ms) => this.meet(ms))
    const parts = { host, origins: this.#origins, pace: this.#pace, listeners: this.#listeners }
    const deliver = (messages: readonly Message[]): void =>
      this.subscriber.receive(host.name, host.incarnation, messages)
    const isReadHere = (topic: string): boolean =>
      this.subscriber.sourceOf(host.name, host.incarnation).streams.get(topic) !== undefined
    this.#publisher = new Publisher({ ...parts, deliver, isReadHere }, this.#forming, this.#unknown)
    this.subscriber = new Subscriber({ ...parts, greetings: this.#greetings }, this.#peers)
    this.#taker = new Taker({ ...parts, greetings: this.#greetings }, () => this.#begin())
    this.#giver = new Giver({ ...parts, greetings: this.#greetings }, this.#taker, this.#unknown)
    const formed = this.formed.bind(this)
    const publish = (order: Publication): Published | Promise<Published> => {
      this.#begin()
      return this.#publisher.publish(order)
    }
    this.values = new Retained({ host, formed, publish, openDisk })
    this.wills = new Wills(host, this.values, formed)
    this.#clients = new ServedClients(host, this)
    this.#answer()
  }

  /** Sets who asks the holders of groups for `until`, and who waits for them. */
  useGroups(holders: Holders, gateOf: (parts: GateParts) => Gate): void {
    this.#publisher.holders = holders
    this.#gate = gateOf({
      release: (order) => {
        this.#checkOpen(order.topic)
        return this.#release(order)
      },
      forming: () => this.#forming.wait(),
      hasRoom: () => this.#pace.hasRoom,
      sendsTo: (member, filter) => this.#listeners.get(member)?.tracks.has(filter) === true,
      unmet: () => this.#unknown.names,
    })
  }

  async subscribe(
    filter: string,
    onMessage: OnMessage | undefined,
    interest: Interest,
  ): Promise<TopicSubscription> {
    return (await this.open(filter, onMessage, interest)).messages
  }

  /** Resolves when the members that can be reached know the filter. */
  async open(filter: string, onMessage: OnMessage | undefined, interest: Interest): Promise<Opened> {
    const parts = {
      host: this.#host,
      retained: this.values,
      subscribe: this.addSubscription.bind(this),
      unsubscribe: (subscription: Subscription) => this.subscriber.unsubscribe(subscription),
      announce: () => this.#greetings.announce(),
      onEnd: (messages: ReceivedMessages) => this.#open.delete(messages),
    }
    const opened = openSubscription(parts, { filter, onMessage }, interest)
    const { subscription, messages } = opened
    subscription.delivery.watchLoops(messages, 'subscription')
    this.#open.add(messages)
    if (subscription.settings.history > 0) void this.#awaitHistory(subscription)
    await this.#greetings.announce()
    return opened
  }

  /**
   * Has the publishers say how far their streams are, as for a new subscription. Resolves with whether all
   * that can be reached have done so.
   */
  async greetAgain(subscription: Subscription): Promise<boolean> {
    this.#publisher.outbox.flush()
    return await this.#greetings.repeat(subscription)
  }

  /** Resolves when a new node has met its mesh, or will not soon. Undefined from then on. */
  formed(): Promise<void> | undefined {
    return this.#forming.waitForLinks()
  }

  seal(subscriptions: readonly Subscription[]): void {
    this.#publisher.outbox.flush()
    this.subscriber.seal(subscriptions)
  }

  /** The encoded value, with where it comes from. */
  async retained(topic: string): Promise<{ body: Body; from: string; seq: number } | undefined> {
    if (this.#isClosed) throw closedError(`read the value of "${topic}"`, this.#host.name)
    check('read the value of', topic, topicFault(topic))
    const entry = await this.values.read(topic)
    if (this.#host.nameTaken) throw this.#host.nameTaken(`read the value of "${topic}"`)
    return entry && { body: copiedBody(entry), from: entry.from, seq: entry.seq }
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

  keepFor(filter: string, { keep = DEFAULT_KEEP, persist = false }: KeepOptions): void {
    check('keep messages for', filter, filterFault(filter))
    checkCount('keep', keep)
    checkFlag('persist', persist)
    if (this.#isClosed) throw closedError(`subscribe to "${filter}"`, this.#host.name)
    const held = this.values.hold({ filter, isKeeper: true, persists: persist })
    this.addSubscription({
      filter,
      history: MAX_KEEP,
      self: false,
      isKeeper: true,
      onMessage: (message, feed) => {
        this.#origins.keep(feed.from, feed.incarnation, message, keep)
        this.values.arrive(message, feed)
      },
      onGap: () => {},
      onLack: held.lacks,
    })
    void this.#greetings.announce().then(held.pull)
  }

  defineTopic(filter: string, schema: StandardSchema): void {
    check('define', filter, filterFault(filter))
    checkSchema(`define "${filter}"`, schema)
    this.#schemas.add(filter, { name: filter, schema })
  }

  /** Whether a group of this closing node would miss a message, which its sender should keep (G10). */
  refuses(topic: string): boolean {
    return this.#host.isClosing && [...this.closedFilters].some((filter) => covers(filter, topic))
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
    this.#checkOpen(topic)
    const order = this.#orderOf(topic, value, options, maxWaitMs)
    if (options?.until === undefined) this.#refreshesUnderWay = UNDER_WAY_REFRESHES
    return this.#gate?.publish(order) ?? this.#release(order)
  }

  #checkOpen(topic: string): void {
    if (this.#isClosed) throw closedError(`publish on "${topic}"`, this.#host.name)
    if (this.#host.nameTaken) throw this.#host.nameTaken(`publish on "${topic}"`)
  }

  #release(order: Publication): Published | Promise<Published> {
    if (order.retain && this.wills.finalTopics.has(order.topic))
      throw closedError(`publish on "${order.topic}"`, this.#host.name)
    const { writes } = this.values
    if (order.retain || writes.isBusy) return writes.publish(withOwnBytes(order))
    this.#begin()
    return this.#publisher.publish(order)
  }

  /** Throws INVALID_ARGUMENT or TOO_LARGE. */
  orderOf(topic: string, value: BodyValue, options: PublishOptions): Publication {
    return withOwnBytes(this.#orderOf(topic, value, options))
  }

  #orderOf(topic: string, value: BodyValue, options: PublishOptions, maxWaitMs?: number): Publication {
    // A topic that was used before is right.
    if (!this.#origins.own.logs.has(topic)) check('publish on', topic, topicFault(topic))
    const isClearing = value === undefined && options?.retain === true
    return orderOf(topic, isClearing ? value : this.#checked(topic, value), options, maxWaitMs)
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
        if (wishes === undefined) void this.#unknown.noteSilence(name)
        else if ((wishes.filters.length > 0 || wishes.revision > 0) && this.#isMember(name))
          void this.#listeners.listen(name, wishes)
      }),
    )
  }

  /** The publishers send no more. What is on its way is still handled. */
  stop(drainMs: number): void {
    this.#giver.stop(drainMs)
    this.#publisher.outbox.flush()
    this.subscriber.stop()
    this.#clients.stop()
  }

  hasWork(closingMs: number): boolean {
    this.#publisher.outbox.flush()
    return this.subscriber.hasWork(closingMs) || this.#clients.isBusy
  }

  /** The work has ended, so nothing comes after the wills. */
  refuse(): void {
    this.wills.leave()
  }

  hasOperations(): boolean {
    return this.#publisher.hasQueue || this.values.hasOperations || this.wills.isLeaving
  }

  end(cutOff: (what: string, count: number) => void): Promise<void> | undefined {
    cutOff('Messages on topics that still waited', this.subscriber.cutOff())
    const { published } = this.#host.work
    const isUnfinished = this.#forming.isUnfinished && !this.#giver.isTaken
    if (isUnfinished) cutOff('Published messages that still waited for this node to meet its mesh', published)
    else if (published > 0 && this.#doubtsSeeds()) this.#host.lost('new seeds', NEW_SEEDS)
    this.#giver.end()
    this.#taker.close()
    this.#listeners.close()
    for (const messages of this.#open) messages.close()
    this.#clients.close()
    this.#forming.end()
    return this.values.end(cutOff)
  }

  /** Best effort: it names only what has not left this node, since most that has left arrives. */
  lossAtExit(): string | undefined {
    const isLone = this.#host.peers().length === 0 && !this.#forming.isUnfinished
    if (this.#refreshesUnderWay <= 0 || isLone) return undefined
    const awaitsSubscribers = this.#forming.isChanging(this.#host.now) && !this.#listeners.hasMatched
    return awaitsSubscribers || this.#publisher.outbox.turnBytes > 0 ? EXITS : undefined
  }

  /** Takes up to `ms`, until the subscribers have all that was published, and a member has its handover. */
  deliver(ms: number): Promise<void> | undefined {
    this.#isClosed = true
    this.#publisher.fail((action) => closedError(action, this.#host.name))
    this.#pace.close()
    this.#publisher.outbox.flush()
    const values = this.values.deliver(ms)
    const messages = ms > 0 && this.#origins.own.logs.size > 0 ? this.#finish(ms) : undefined
    const handover = ms > 0 ? this.#giver.handOver(ms, messages) : undefined
    const all = [values, messages, handover].filter((each) => each !== undefined)
    return all.length === 0 ? undefined : Promise.all(all).then(() => {})
  }

  async #finish(ms: number): Promise<void> {
    const dueAt = this.#host.now + ms
    this.#host.after(ms / 2, () => this.#forming.end())
    const met = Promise.resolve(this.#forming.wait()).then(() =>
      this.#forming.greeted(dueAt - Math.min(ms / 4, LAST_MS), () => this.#doubtsSeeds()),
    )
    // The taker serves the members that do not greet soon.
    await Promise.race([met, this.#giver.taken.wait().then(() => this.#host.pause(ms / 5))])
    const leftMs = Math.max(1, dueAt - this.#host.now)
    await this.#listeners.finish(leftMs, this.meet(leftMs))
  }

  #doubtsSeeds(): boolean {
    return !this.#giver.isTaken && this.#host.guesses.doubtsSeeds(this.#host, this.#listeners.hasMatched)
  }

  /** Call this before the filters of a peer change: what was published so far is not for the new ones. */
  #isMember(peer: string): boolean {
    this.#begin()
    this.#publisher.outbox.flush()
    this.#follow(peer)
    return this.#peers.has(peer)
  }

  async #greeted(peer: string, listen: () => Promise<void>): Promise<unknown> {
    if (!this.#isMember(peer)) throw new Refusal('not-allowed', `"${peer}" is not a member of the mesh`)
    await listen()
    const { now, incarnation: clock } = this.#host
    return Greeted.encode({
      now,
      clock,
      takesChanges: true,
      hasForgotten: Number.isFinite(this.#origins.forgottenAt),
    })
  }

  addSubscription(settings: SubscriptionSettings): Subscription {
    const { filter } = settings
    if (this.#isClosed) throw closedError(`subscribe to "${filter}"`, this.#host.name)
    check('subscribe to', filter, filterFault(filter))
    this.#begin()
    this.#unknown.announce()
    // What this node published before is not for this subscription.
    this.#publisher.outbox.flush()
    return this.subscriber.subscribe(settings)
  }

  /** The value that the schemas give. */
  #checked(topic: string, given: BodyValue): BodyValue {
    let value = given
    for (const { schema } of this.#schemas.match(topic)) {
      const checked = validate(schema, value)
      if (checked.fault !== undefined)
        throw cannot(`publish on "${topic}"`, `the value does not match its schema: ${checked.fault}`)
      value = checked.value
    }
    return value
  }

  /** The verbs between nodes. */
  #answer(): void {
    const host = this.#host
    host.handleReserved(MESSAGES, (bytes, { from }) => {
      const { incarnation, messages } = unpackMessages(bytes, host.now)
      if (messages.length > 0) this.subscriber.receive(from, incarnation, messages)
    })
    host.handleReserved(HEADS, (body, context) => this.subscriber.learn(bodyAs(Heads, body), context))
    host.handleReserved(FETCH, (body, { from }) =>
      Fetched.encode(
        this.#origins.read(
          bodyAs(Fetch, body),
          this.#listeners.get(from)?.wasSlow(host.now) === true,
          isOld(this.#peers.get(from)),
        ),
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
      Progress.encode(await this.subscriber.progress(from, bodyAs(AskProgress, body))),
    )
  }

  /** Follows the peers, from the first use on: a node without topics does nothing for them. */
  #begin(): void {
    if (this.#hasBegun) return
    this.#hasBegun = true
    const host = this.#host
    // A member that has left may be forgotten at once, so its view cannot tell that.
    host.on('peer:left', ({ peer }) => {
      const listener = this.#listeners.get(peer)
      if (listener !== undefined) listener.hasLeft = true
    })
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
    host.onNameChange(() => {
      if (!host.nameTaken) return
      const names = [...this.#peers.keys()]
      this.#peers.clear()
      this.#refresh(names)
    })
    host.every(REFRESH_MS, () => {
      this.#refreshesUnderWay -= 1
      this.#origins.expire()
      this.#readPeers()
      this.#refresh([...this.#peers.keys()])
      this.#forming.refresh()
      this.#pace.refresh()
      this.#taker.refresh()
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
    this.subscriber.refresh()
    for (const name of names) {
      this.#listeners.follow(name, this.#peers.get(name))
      this.#greetings.refresh(name)
    }
  }
}
