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
  detached,
  encodeBody,
  encodeHeaders,
  type Host,
  invalid,
  listenTo,
  milliseconds,
  NO_HEADERS,
  type StandardSchema,
  validate,
} from '../../node/host.ts'
import type { OnMessage, Published, PublishOptions, SubscribeOptions, TopicSubscription } from './api.ts'
import { Clients } from './clients.ts'
import { Filters, filterFault, topicFault } from './filters.ts'
import { isCount, type Message, unpackMessages } from './message.ts'
import { Clock, FETCH, Fetch, Fetched, FILTERS, HEADS, Heads, MESSAGES, WISHES, Wishes } from './messages.ts'
import { type Batch, EFFORT, Publisher } from './publisher.ts'
import { ReceivedMessages } from './received-messages.ts'
import { isAwake, Subscriber } from './subscriber.ts'
import type { Subscription, SubscriptionSettings } from './subscription.ts'

const DEFAULT_KEEP = 100
/** The most messages that are kept of one stream, and the longest history of a subscriber. */
const MAX_KEEP = 65_536
/** A message has to fit into what is kept (16 MiB), together with others. */
const MAX_MESSAGE_BYTES = 4 * 1024 * 1024
const REFRESH_MS = 1000

export class Topics {
  readonly #host: Host
  readonly #publisher: Publisher
  readonly #subscriber: Subscriber
  readonly #clients = new Clients(this)
  readonly #schemas = new Filters<{ readonly name: string; readonly schema: StandardSchema }>()
  /** What ends with the node. */
  readonly #open = new Set<ReceivedMessages>()
  /** The peers as of their last events, or the last second. Publisher and subscriber read it. */
  readonly #peers = new Map<string, PeerView>()
  #hasBegun = false
  #isClosed = false

  constructor(host: Host) {
    this.#host = host
    this.#publisher = new Publisher(host, this.#peers, (messages) =>
      detached(() => this.#subscriber.receive(host.name, host.incarnation, messages)),
    )
    this.#subscriber = new Subscriber(host, this.#peers, this.#publisher)
    this.#answer()
  }

  async subscribe(
    filter: string,
    onMessage: OnMessage | undefined,
    options: SubscribeOptions,
  ): Promise<TopicSubscription> {
    const { history = 0, self = true, onGap = () => {}, signal } = options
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
        const decoded = decodeBody(body)
        if (!decoded.ok)
          throw new Error(`Cannot read message ${seq} of "${from}" on "${topic}": ${decoded.error}`)
        const headers = given === undefined ? NO_HEADERS : decodeHeaders(given)
        return handle(decoded.value, { topic, from, incarnation, seq, ageMs: now - at, headers })
      },
      onGap,
    })
    this.#open.add(messages)
    if (signal !== undefined) unlisten = listenTo([signal], () => messages.close())
    await this.#subscriber.announce()
    return messages
  }

  keepFor(filter: string, keep = DEFAULT_KEEP): void {
    checkCount('keep', keep)
    this.#subscribe({
      filter,
      history: MAX_KEEP,
      self: false,
      isKeeper: true,
      onMessage: (message, { from, incarnation }) => this.#publisher.keep(from, incarnation, message, keep),
      onGap: () => {},
    })
    void this.#subscriber.announce()
  }

  defineTopic(filter: string, schema: StandardSchema): void {
    check('define', filter, filterFault(filter))
    checkSchema(`define "${filter}"`, schema)
    this.#schemas.add(filter, { name: filter, schema })
  }

  async publish(topic: string, value: BodyValue, options: PublishOptions): Promise<Published> {
    if (this.#isClosed) throw closedError(`publish on "${topic}"`, this.#host.name)
    // A topic that was used before is right.
    if (!this.#publisher.own.logs.has(topic)) check('publish on', topic, topicFault(topic))
    checkOptions(`publish on "${topic}"`, options)
    const { keep = DEFAULT_KEEP, expiry, until, headers = NO_HEADERS } = options
    checkCount('keep', keep)
    if (until !== undefined && until !== 'all' && until !== 'majority' && !isCount(until))
      throw invalid(`"until" is all, majority or a number, not ${String(until)}`)
    const expiryMs = expiry === undefined ? Number.POSITIVE_INFINITY : milliseconds('expiry', expiry)
    const message = encode(topic, this.#checked(topic, value), headers)
    const { length } = message.body.bytes
    if (length > MAX_MESSAGE_BYTES) {
      const text = `Cannot publish on "${topic}": it has ${length} bytes, the limit is ${MAX_MESSAGE_BYTES}`
      throw new ZmqnetError({ code: 'TOO_LARGE', safeToRetry: false, message: text })
    }
    const { seq, batch } = this.#publisher.publish(topic, message, keep, expiryMs)
    if (until !== undefined) {
      await this.#publisher.sent()
      return { seq, ...(await confirmed(batch, until)) }
    }
    if (this.#publisher.isFast) {
      // The program publishes faster than anybody reads. Who is slow or cut off delays nobody.
      batch.first ??= this.#publisher.sent().then(() => confirmed(batch, 1))
      await batch.first
    }
    return { seq, ok: true, acked: [], behind: this.#publisher.behind(batch) }
  }

  /** Asks the members for their filters that have not sent them yet. Takes at most `ms`. */
  async meet(ms: number): Promise<void> {
    const options = { ...EFFORT, deadline: Math.max(1, ms) }
    const asked = this.#host.peers().filter((peer) => isAwake(peer) && !this.#publisher.knows(peer.name))
    await Promise.all(
      asked.map(async ({ name }) => {
        const reply = await this.#host.call(WISHES, undefined, { ...options, to: name }).catch(() => {})
        const wishes = Wishes.decode(reply)
        if (wishes !== undefined && wishes.filters.length > 0) this.#listen(name, wishes)
      }),
    )
  }

  /** The publishers send no more. What is on its way is still handled. */
  stop(): void {
    this.#publisher.flush()
    this.#subscriber.withdraw()
  }

  hasWork(): boolean {
    this.#publisher.flush()
    return this.#subscriber.isBusy
  }

  end(cutOff: (what: string, count: number) => void): void {
    cutOff('Messages on topics that still waited', this.#subscriber.cutOff())
    for (const messages of this.#open) messages.close()
    this.#clients.close()
  }

  /** Takes up to `ms`, until the subscribers have all that was published. */
  deliver(ms: number): Promise<void> | undefined {
    this.#isClosed = true
    this.#publisher.flush()
    return ms > 0 && this.#publisher.own.logs.size > 0 ? this.#finish(ms) : undefined
  }

  async #finish(ms: number): Promise<void> {
    const dueAt = this.#host.now + ms
    await this.meet(ms)
    await this.#publisher.finish(Math.max(1, dueAt - this.#host.now))
  }

  #listen(peer: string, wishes: Wishes): void {
    this.#begin()
    this.#follow(peer)
    this.#publisher.listen(peer, wishes)
  }

  #subscribe(settings: SubscriptionSettings): Subscription {
    const { filter } = settings
    if (this.#isClosed) throw closedError(`subscribe to "${filter}"`, this.#host.name)
    check('subscribe to', filter, filterFault(filter))
    this.#begin()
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
      Fetched.encode(this.#publisher.read(bodyAs(Fetch, body), from)),
    )
    host.handleReserved(WISHES, () => Wishes.encode(this.#subscriber.wishes))
    host.handleReserved(FILTERS, (wishes, { from }) => {
      this.#listen(from, bodyAs(Wishes, wishes))
      return Clock.encode({ now: host.now, clock: host.incarnation })
    })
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
      this.#publisher.forget(member)
      this.#subscriber.greetAgain(member)
      this.#follow(member)
    })
    host.on('link:up', ({ peer }) => {
      this.#subscriber.greetAgain(peer)
      this.#follow(peer)
    })
    host.every(REFRESH_MS, () => {
      this.#publisher.expire()
      this.#readPeers()
      this.#refresh([...this.#peers.keys()])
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
    this.#publisher.refresh(names)
    this.#subscriber.refresh(names)
  }
}

/** Waits until enough subscribers have the message, or until it is known that they will not get it now. */
async function confirmed(
  { sent }: Batch,
  until: NonNullable<PublishOptions['until']>,
): Promise<Omit<Published, 'seq'>> {
  const { size } = sent
  // This node has the message, too, and counts for the majority.
  const wanted = until === 'all' ? size : until === 'majority' ? Math.floor((size + 1) / 2) : until
  const acked: string[] = []
  await new Promise<void>((resolve) => {
    let open = size
    if (open === 0 || wanted === 0) resolve()
    for (const [peer, delivery] of sent) {
      void delivery.then((isThere) => {
        open -= 1
        if (isThere) acked.push(peer)
        if (open === 0 || acked.length >= wanted) resolve()
      })
    }
  })
  const behind = [...sent.keys()].filter((peer) => !acked.includes(peer))
  return { ok: acked.length >= wanted, acked: [...acked], behind }
}

function encode(topic: string, value: BodyValue, headers: MessageHeaders): Pick<Message, 'body' | 'headers'> {
  try {
    return { body: encodeBody(value), headers: headers === NO_HEADERS ? undefined : encodeHeaders(headers) }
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
