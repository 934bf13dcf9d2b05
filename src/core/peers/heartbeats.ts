/**
 * Sends heartbeats on every open link. All links of a node send at the same time, and the interval is random
 * within limits, so that nodes do not synchronize. A heartbeat asks for a reply when the link waits for
 * something, when the peer might seem silent, and regularly to measure the round trip. A client that waits
 * for nothing rests, and lets its node send the heartbeats (resting-clients.ts).
 */

import type { Deadlines, Timed, Timers } from '../../base/deadlines.ts'
import type { ConnectionId } from '../../base/ids.ts'
import type { Random } from '../../base/random.ts'
import type { Heartbeat, HeartbeatReply } from '../wire/messages.ts'
import type { Out } from '../wire/out.ts'

/** One of this many heartbeats always asks for a reply. */
const REPLY_EVERY = 8
/** The time between two heartbeats, in ticks. It is near the 2 that L1 allows, to save CPU time. */
const SHORTEST_TICKS = 1.7
export const LONGEST_TICKS = 1.9
/** The tick that a client states while it rests. Its session outlasts three of them. */
export const RESTING_TICK_MS = 10_000

/** What the heartbeats need from the owner of a link. */
export interface HeartbeatLink {
  /** Whether a heartbeat must ask for a reply. Called before each one, with the time of the next one. */
  wantsReply(now: number, nextAt: number): boolean
  /** Whether this is the link of a client that waits for nothing. */
  mayRest?(): boolean
  /** Whether a heartbeat must report that the peer has been silent for long. Called before each one. */
  hearsNothing(now: number): boolean
  /** The next heartbeat is due, and the last requested reply is missing. */
  missesReply(now: number): void
}

/** What the heartbeats need from their node. */
export interface HeartbeatSettings {
  /** The shortest time between two heartbeats now, in milliseconds. */
  readonly tickMs: () => number
  readonly random: Random
  readonly loopDelayMs: (now: number) => number
  readonly hash: () => number
}

type Flags = Pick<Heartbeat, 'wantsReply' | 'hearsNothing'>

/** The heartbeats on one open link. */
class OpenLink {
  number = 0
  /** The last heartbeat that asked for a reply, and when it was sent. */
  askedNumber = 0
  askedAt = 0
  isAnswered = true
  /** What the last heartbeat reported. */
  hearsNothing = false
  /** Whether the last heartbeat asked the node to send the next ones. */
  isResting = false
  /** Until when the last such heartbeat of the node replaces ours. */
  relievedUntil = Number.NEGATIVE_INFINITY
  rttMs: number | undefined
  readonly connection: ConnectionId
  readonly owner: HeartbeatLink

  constructor(connection: ConnectionId, owner: HeartbeatLink) {
    this.connection = connection
    this.owner = owner
  }
}

/** The heartbeats of one node or client. */
export class Heartbeats {
  readonly #settings: HeartbeatSettings
  readonly #out: Pick<Out<never>, 'send'>
  readonly #links = new Map<ConnectionId, OpenLink>()
  /**
   * When all links send their next heartbeat. One timer for all links costs an idle node a tenth of one timer
   * for each link.
   */
  readonly #next: Timed = { dueAt: 0, dueIndex: -1 }
  readonly #deadlines: Deadlines<Timed>

  constructor(timers: Timers, settings: HeartbeatSettings, out: Pick<Out<never>, 'send'>) {
    this.#deadlines = timers.add((now) => this.#sendAll(now))
    this.#settings = settings
    this.#out = out
  }

  /** The link is open: it sends a heartbeat immediately, and then together with the other links. */
  start(now: number, connection: ConnectionId, owner: HeartbeatLink): void {
    const link = new OpenLink(connection, owner)
    this.#links.set(connection, link)
    if (!this.#deadlines.has(this.#next)) this.#schedule(now)
    this.#heartbeat(now, link)
  }

  stop(connection: ConnectionId): void {
    this.#links.delete(connection)
    if (this.#links.size === 0) this.#deadlines.remove(this.#next)
  }

  /** Sends an extra heartbeat on an open link. It asks for a reply, and reports whether the peer is heard. */
  ask(now: number, connection: ConnectionId): void {
    const link = this.#links.get(connection)
    if (link !== undefined)
      this.#send(now, link, 0, { wantsReply: true, hearsNothing: link.owner.hearsNothing(now) })
  }

  replied(now: number, connection: ConnectionId, reply: HeartbeatReply): void {
    const link = this.#links.get(connection)
    // Until the report is taken back, one failed probe makes this node dead for the peer.
    if (link?.hearsNothing === true) this.#send(now, link, 0, { wantsReply: false, hearsNothing: false })
    if (link === undefined || link.askedNumber !== reply.number) return
    link.rttMs = now - link.askedAt
    link.isAnswered = true
  }

  /** The node has sent a heartbeat to this resting client. With a longer tick, they are too rare. */
  relieved(now: number, connection: ConnectionId, { tickMs }: Heartbeat): void {
    const link = this.#links.get(connection)
    const ownTickMs = this.#settings.tickMs()
    if (link !== undefined && tickMs <= ownTickMs) link.relievedUntil = now + 2 * ownTickMs
  }

  rttMs(connection: ConnectionId): number | undefined {
    return this.#links.get(connection)?.rttMs
  }

  #sendAll(now: number): void {
    this.#schedule(now)
    for (const link of this.#links.values()) this.#heartbeat(now, link)
  }

  #schedule(now: number): void {
    const tickMs = this.#settings.tickMs()
    const chanceMs = this.#settings.random.below(Math.round((LONGEST_TICKS - SHORTEST_TICKS) * tickMs) + 1)
    this.#deadlines.set(this.#next, now + Math.round(SHORTEST_TICKS * tickMs) + chanceMs)
  }

  #heartbeat(now: number, link: OpenLink): void {
    // The reply of a distant peer may take longer than the interval of heartbeats.
    const isLate = now - link.askedAt >= 2 * (link.rttMs ?? 0)
    if (!link.isAnswered && isLate) link.owner.missesReply(now)
    // The first heartbeat does not rest, because most clients have only just come to make a call.
    const mayRest = link.number > 0 && link.owner.mayRest?.() === true
    const isRelieved = link.isResting && now < link.relievedUntil
    if (mayRest && isRelieved && link.isAnswered && now - link.askedAt < RESTING_TICK_MS) return
    link.isResting = mayRest
    const wantsReply =
      mayRest || link.number % REPLY_EVERY === 0 || link.owner.wantsReply(now, this.#next.dueAt)
    link.number += 1
    if (wantsReply) {
      link.askedNumber = link.number
      link.askedAt = now
      link.isAnswered = false
    }
    this.#send(now, link, link.number, { wantsReply, hearsNothing: link.owner.hearsNothing(now) })
  }

  #send(now: number, link: OpenLink, number: number, { wantsReply, hearsNothing }: Flags): void {
    link.hearsNothing = hearsNothing
    const { loopDelayMs, tickMs, hash } = this.#settings
    this.#out.send(link.connection, {
      kind: 'heartbeat',
      number,
      wantsReply,
      hearsNothing,
      loopDelayMs: loopDelayMs(now),
      tickMs: link.isResting ? RESTING_TICK_MS : tickMs(),
      hash: hash(),
    })
  }
}
