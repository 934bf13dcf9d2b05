/**
 * A network of machines that have nothing but the membership: one virtual clock, delays, loss, and a failure
 * detector of three lines. So a minute of hundreds of machines takes about a second.
 */

import { DeadlineQueue, type Timed, TimerTask } from '../../../src/base/deadlines.ts'
import type { Incarnation } from '../../../src/base/ids.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import {
  type Contact,
  Membership,
  type MembershipEvent,
  type MembershipMessage,
  type MembershipSettings,
} from '../../../src/core/membership/membership.ts'
import { decodeMetadata, type NodeMetadata } from '../../../src/core/membership/metadata.ts'
import { timed, type Wakeable } from '../../support/timed.ts'

/** What surrounds each message: envelope, frame and TCP. */
const OVERHEAD_BYTES = 60
const HEARTBEAT_BYTES = 20
/** How long a dial waits where no answer comes. */
const SILENT_DIAL_MS = 3000
const INVENTED_PER_PART = 400
const TICK_MS = 500
/** The number of members from which on the tick grows. */
const TICK_MEMBERS = 64

export interface ModelOptions {
  readonly seed: number
  readonly forgetMs?: number
  /** One way, with up to as much again by chance. */
  readonly delayMs?: number
  /** The share of messages that are lost; greetings are repeated and arrive. */
  loss?: number
}

/** The link of a machine to a member. The owner of a membership dials until the member is forgotten. */
interface Link {
  to: Machine | undefined
  state: 'dialing' | 'open' | 'down'
  heardAt: number
  /** When it is dialed again, and the pause after that. */
  dialAt: number
  pauseMs: number
}

/** A process with a membership. */
export class Machine implements Timed {
  dueAt = 0
  dueIndex = -1
  isRunning = true
  /** Machines on different sides of a cut do not reach each other. */
  side = 0
  /** Machines that it cannot reach, and that cannot reach it: set this at both. */
  readonly blocked = new Set<Machine>()
  readonly links = new Map<string, Link>()
  /** Everybody who was ever a member. */
  readonly joined = new Set<string>()
  /** A machine that lies sends these cards instead of its list, and a new hash with each heartbeat. */
  invented: readonly Uint8Array[] = []
  readonly address: string
  readonly membership: Membership & Wakeable

  constructor(now: number, address: string, settings: MembershipSettings, random: Random, network: Network) {
    this.address = address
    this.membership = timed(
      (timers) =>
        new Membership(timers, now, settings, random, {
          send: (to, message) => network.send(this, to, message),
          dial: (_now, contact) => network.dial(this, contact),
          hangUp: () => undefined,
          emit: (event) => network.emitted(this, event),
          isMissing: () => false,
        }),
    )
  }

  get name(): string {
    return this.membership.self.name
  }

  /** The names of the members that run, as this machine knows it. */
  get alive(): string[] {
    return [...this.membership.members.values()].flatMap((member) =>
      member.state === 'alive' ? [member.name] : [],
    )
  }
}

export class Network {
  now = 1
  /** What was sent since the last `resetCounts`. */
  counts = { messages: 0, lists: 0, bytes: 0, dials: 0, heartbeatBytes: 0 }
  readonly machines = new Map<string, Machine>()
  readonly #byAddress = new Map<string, Machine>()
  readonly #events = new DeadlineQueue<TimerTask>()
  readonly #alarms = new DeadlineQueue<Machine>()
  readonly #random: Random
  /** `loss` may change at any time. */
  readonly options: Required<ModelOptions>
  readonly #cards = new WeakMap<Uint8Array, NodeMetadata>()
  #incarnations = 1000

  constructor(options: ModelOptions) {
    this.options = { forgetMs: 600_000, delayMs: 1, loss: 0, ...options }
    this.#random = seededRandom(options.seed)
  }

  get running(): Machine[] {
    return [...this.machines.values()].filter((machine) => machine.isRunning)
  }

  /** Starts a machine; a machine of the same name must have ended. */
  start(name: string, seeds: readonly string[], address = `${name}:1`): Machine {
    this.#incarnations += 1
    const incarnation = this.#incarnations as Incarnation
    const card = {
      name,
      incarnation,
      revision: 1,
      addresses: [address],
      labels: { zone: 'a' },
      version: '0.2.0',
      announced: {},
    }
    const settings = { card, seeds, listed: [], forgetMs: this.options.forgetMs }
    const random = seededRandom(this.#random.below(2 ** 32))
    const machine = new Machine(this.now, address, settings, random, this)
    this.machines.set(name, machine)
    this.#byAddress.set(address, machine)
    this.#arm(machine)
    this.#after(this.#random.below(TICK_MS), () => this.#tick(machine))
    return machine
  }

  /** Ends a process without a goodbye. Its connections break, and its address refuses the next dial. */
  kill(machine: Machine): void {
    this.#end(machine, 'dead')
  }

  /** Ends a process with a goodbye. */
  stop(machine: Machine): void {
    this.#end(machine, 'left')
  }

  /** Lets time pass. */
  run(ms: number): void {
    const end = this.now + ms
    for (;;) {
      const next = Math.min(this.#events.next, this.#alarms.next)
      if (next > end) break
      this.now = Math.max(this.now, next)
      this.#events.due(this.now)?.run()
      const machine = this.#alarms.due(this.now)
      if (machine === undefined) continue
      machine.membership.wake(this.now)
      this.#arm(machine)
    }
    this.now = end
  }

  /**
   * Lets time pass until `isDone` holds, for at most `limitMs`. Returns how long it took, in steps of 10 ms.
   */
  runUntil(isDone: () => boolean, limitMs: number): number {
    const startedAt = this.now
    while (this.now - startedAt < limitMs && !isDone()) this.run(10)
    return this.now - startedAt
  }

  resetCounts(): void {
    this.counts = { messages: 0, lists: 0, bytes: 0, dials: 0, heartbeatBytes: 0 }
  }

  /** Whether all running machines know exactly each other as alive. */
  get isComplete(): boolean {
    const { running } = this
    const first = running[0]?.membership.hash
    return (
      running.every(({ membership }) => membership.hash === first) &&
      running.every((machine) => machine.alive.length === running.length - 1)
    )
  }

  send(from: Machine, to: string, message: MembershipMessage): void {
    const link = from.links.get(to)
    if (link?.to === undefined || link.state !== 'open' || !this.#isReachable(from, link.to)) return
    const other = link.to
    this.#countMessage(message)
    if (this.#random.next() < this.options.loss) return
    this.#after(this.#delayMs(), () => {
      if (!other.isRunning) return
      this.#receive(other, from.name, message)
      this.#arm(other)
    })
  }

  dial(from: Machine, contact: Contact): void {
    this.counts.dials += 1
    const to = this.#byAddress.get(contact.addresses[0] ?? '')
    const isSilent = to !== undefined && !this.#hasRoute(from, to)
    this.#after(isSilent ? SILENT_DIAL_MS : this.#delayMs(), () => {
      if (!from.isRunning) return
      const isExpected = contact.expects === '' || contact.expects === to?.name
      if (to === from) from.membership.reachedSelf(this.now, contact)
      else if (to !== undefined && isExpected && this.#isReachable(from, to)) this.#greet(from, to, contact)
      else this.#unreachable(from, contact, isSilent ? 'no answer' : 'refused')
      this.#arm(from)
    })
  }

  emitted(machine: Machine, { kind, member }: MembershipEvent): void {
    const { name } = member
    if (kind === 'member-forgotten') {
      machine.links.delete(name)
      return
    }
    machine.joined.add(name)
    const to = this.#byAddress.get(member.addresses[0] ?? '')
    const known = machine.links.get(name)
    if (known !== undefined && known.to === to) return
    const link: Link = { to, state: 'down', heardAt: this.now, dialAt: this.now, pauseMs: 1000 }
    machine.links.set(name, link)
    this.#open(machine, link)
  }

  #end(machine: Machine, state: 'dead' | 'left'): void {
    machine.isRunning = false
    this.#alarms.remove(machine)
    for (const other of this.running) {
      const noticedMs = this.#delayMs() + (state === 'dead' ? this.#random.below(100) : 0)
      if (this.#hasRoute(other, machine)) this.#after(noticedMs, () => this.#lost(other, machine.name, state))
    }
  }

  #receive(machine: Machine, from: string, message: MembershipMessage): void {
    const { membership, invented } = machine
    if (message.kind === 'ask-list' && invented.length > 0) {
      for (let at = 0; at < invented.length; at += INVENTED_PER_PART) {
        const cards = invented.slice(at, at + INVENTED_PER_PART)
        this.send(machine, from, { kind: 'list', cards, isLast: at + INVENTED_PER_PART >= invented.length })
      }
    } else if (message.kind === 'ask-list') membership.listAsked(this.now, from)
    else if (message.kind === 'list') membership.listed(this.now, from, message.cards, message.isLast)
    else membership.updated(this.now, this.#decode(message.card))
  }

  /** Dials a member. */
  #open(machine: Machine, link: Link): void {
    const { to } = link
    link.state = 'dialing'
    this.#after(this.#delayMs(), () => {
      if (to !== undefined && this.#isReachable(machine, to)) this.#greet(machine, to, undefined, link)
      else link.state = 'down'
    })
  }

  /** HELLO with the card of `from`, then WELCOME with the card of `to`. */
  #greet(from: Machine, to: Machine, contact: Contact | undefined, link?: Link): void {
    this.#hello(to, from)
    this.#after(this.#delayMs(), () => {
      if (link !== undefined) link.state = this.#isReachable(from, to) ? 'open' : 'down'
      if (this.#isReachable(from, to)) this.#hello(from, to, contact)
      else if (contact !== undefined) this.#unreachable(from, contact, 'no answer')
    })
  }

  #hello(machine: Machine, from: Machine, contact?: Contact): void {
    const { membership } = from
    this.counts.messages += 1
    this.counts.bytes += membership.selfBytes.length + OVERHEAD_BYTES
    machine.membership.greeted(this.now, this.#decode(membership.selfBytes), contact)
    machine.membership.heardHash(this.now, from.name, membership.hash)
    this.#arm(machine)
  }

  /** Heartbeats to all members, and a look at those that were silent for three ticks. */
  #tick(machine: Machine): void {
    if (!machine.isRunning) return
    const tickMs = TICK_MS * Math.max(1, machine.links.size / TICK_MEMBERS)
    for (const [name, link] of [...machine.links]) {
      if (link.to !== undefined && this.#isReachable(link.to, machine)) link.heardAt = this.now
      else if (this.now - link.heardAt > 3 * tickMs) this.#lost(machine, name, 'dead')
      if (link.state === 'down' && this.now >= link.dialAt) {
        link.dialAt = this.now + link.pauseMs
        link.pauseMs = Math.min(link.pauseMs * 2, 10_000)
        this.#open(machine, link)
      }
    }
    const hash = machine.invented.length > 0 ? this.now : machine.membership.hash
    this.#after(this.#delayMs(), () => this.#heartbeat(machine, hash))
    this.#after(Math.round(tickMs), () => this.#tick(machine))
  }

  #heartbeat(from: Machine, hash: number): void {
    for (const { state, to } of from.links.values()) {
      if (state !== 'open' || to === undefined || !this.#isReachable(from, to)) continue
      this.counts.heartbeatBytes += HEARTBEAT_BYTES
      if (this.#random.next() < this.options.loss) continue
      to.membership.heardHash(this.now, from.name, hash)
      this.#arm(to)
    }
  }

  #lost(machine: Machine, name: string, state: 'dead' | 'left'): void {
    const link = machine.links.get(name)
    if (
      !machine.isRunning ||
      link === undefined ||
      (link.to !== undefined && this.#isReachable(machine, link.to))
    )
      return
    if (link.state === 'open') Object.assign(link, { state: 'down', pauseMs: 1000, dialAt: this.now + 1000 })
    if (machine.membership.members.get(name)?.state === state) return
    machine.membership.stateChanged(this.now, name, state)
    this.#arm(machine)
  }

  #unreachable(from: Machine, contact: Contact, reason: string): void {
    if (!from.isRunning) return
    from.membership.unreachable(this.now, contact, reason)
    this.#arm(from)
  }

  #isReachable(from: Machine, to: Machine): boolean {
    return to.isRunning && this.#hasRoute(from, to) && from.isRunning
  }

  #hasRoute(from: Machine, to: Machine): boolean {
    return from.side === to.side && !from.blocked.has(to)
  }

  #countMessage(message: MembershipMessage): void {
    this.counts.messages += 1
    this.counts.bytes += OVERHEAD_BYTES
    if (message.kind === 'card') this.counts.bytes += message.card.length
    if (message.kind !== 'list') return
    this.counts.lists += 1
    for (const card of message.cards) this.counts.bytes += card.length + 2
  }

  /** The card of a greeting. The same bytes are decoded once. */
  #decode(bytes: Uint8Array): NodeMetadata {
    const known = this.#cards.get(bytes)
    if (known !== undefined) return known
    const card = decodeMetadata(bytes)
    if (typeof card === 'string') throw new Error(card)
    this.#cards.set(bytes, card)
    return card
  }

  #delayMs(): number {
    return this.options.delayMs + this.#random.below(this.options.delayMs + 1)
  }

  #after(ms: number, run: () => void): void {
    this.#events.set(new TimerTask(run), this.now + ms)
  }

  #arm(machine: Machine): void {
    const { deadline } = machine.membership
    if (!machine.isRunning || deadline === Number.POSITIVE_INFINITY) this.#alarms.remove(machine)
    else if (!this.#alarms.has(machine) || machine.dueAt !== deadline) this.#alarms.set(machine, deadline)
  }
}
