/**
 * Which node a client without the name of a node talks to (N1 to N3, N5 and N6 in ../README.md). Each node is
 * a peer of the client's core, so a node that closes can finish its calls while the next one gets the new
 * calls. forward.ts decides what happens to the calls that a move ends.
 */

import { Task } from '../../base/deadlines.ts'
import { isLocal } from '../../base/endpoint.ts'
import type { Random } from '../../base/random.ts'
import type { ClientSettings } from '../../config/settings.ts'
import type { CoreEvent } from '../../core/core.ts'
import type { Listed } from '../../core/membership/membership.ts'
import { Link } from '../../core/peers/links.ts'
import type { Peer } from '../../core/peers/peer.ts'
import type { Operations } from '../calls/operations.ts'
import type { Driver } from '../runtime/driver.ts'
import { OtherMembers } from './other-members.ts'

/** The next member is dialed when the others have not answered in this time, as in RFC 8305. */
const STEP_MS = 250
/** A client that spreads stays with its seed when no other member has answered in this time. */
const SPREAD_MS = 3000

const CHANGES = new Set<CoreEvent['kind']>(['link-opened', 'link-closed', 'peer-state', 'peer-hung'])

export interface RoamingParts {
  readonly settings: ClientSettings
  readonly driver: Driver
  readonly operations: Operations
  readonly random: Random
  /** The client has another node. */
  moved(from: string): void
}

export class Roaming {
  /** The node that gets new calls. */
  current: Peer
  /** What the features do before each move. */
  readonly beforeMove = new Set<() => void>()
  readonly #parts: RoamingParts
  readonly #members: OtherMembers
  /** The members that are dialed. The first one that answers is the next node, or the standby. */
  readonly #dialed = new Set<Peer>()
  /** Nodes that close, and still have calls of this client. */
  readonly #former = new Set<Peer>()
  readonly #step = new Task(() => this.#advance())
  /** The last link that was dialed at the seeds and led to a node of this client. */
  #seedLink: Link
  #dialedAt = Number.NEGATIVE_INFINITY
  /** With `spread`: whether the choice is still to be made, and until when it tries to reach its choice. */
  #mustChoose: boolean
  #spreadsUntil: number | undefined
  /** Aborts when a client that spreads has found its member, which may be its seed. */
  readonly #settled = new AbortController()
  /** Whether the client has had requests that cannot wait for a silent node. */
  #wantsStandby = false
  /** Aborts each such request that is open at the present node. The store limits their number. */
  readonly #urgent = new Set<() => void>()
  #isClosing = false
  #isStopped = false

  constructor(parts: RoamingParts, first: Peer) {
    const { driver, operations, random } = parts
    this.#parts = parts
    this.current = first
    this.#mustChoose = parts.settings.spread === true
    this.#seedLink = first.link
    this.#members = new OtherMembers({
      driver,
      random,
      call: (verb, signal) => operations.attempt(this.current.name, verb, undefined, { signal }),
      isNear: () => isLocal(driver.transport.describe(this.current.connection)),
      heard: (isClosing, count) => {
        this.#isClosing ||= isClosing
        if (this.#mustChoose) this.#choose(count)
        this.#advance()
      },
    })
  }

  /** Waits for the member that the client chooses, so that its subscriptions do not begin with a move. */
  async spread(): Promise<void> {
    const isSpreading = this.#mustChoose || this.#spreadsUntil !== undefined
    if (isSpreading) await this.#parts.driver.pause(SPREAD_MS, this.#settled.signal)
  }

  /** The hash of the members that the client has from its node; 0 when it has none. */
  get knownHash(): number {
    return this.#members.hash
  }

  /** The name of the node behind a peer. The peer at the seeds is called by their addresses. */
  nameOf(peer: string): string {
    return peer === this.#seedLink.peer ? this.#seedLink.name : peer
  }

  /**
   * Makes a request that cannot wait: at a standby while the present node is silent (N6). One at the present
   * node is aborted as soon as a standby is there, so that the next try goes to that one.
   */
  async withAnswering<T>(
    ask: (peer: Peer, signal?: AbortSignal) => Promise<T>,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    this.#wantsStandby = true
    const standby = this.#isQuiet ? this.#standby : undefined
    if (standby !== undefined || signal?.aborted === true) return ask(standby ?? this.current, signal)
    const end = new AbortController()
    const abort = (): void => end.abort(signal?.reason)
    this.#urgent.add(abort)
    signal?.addEventListener('abort', abort)
    if (this.#urgent.size === 1) this.#advance()
    try {
      return await ask(this.current, end.signal)
    } finally {
      this.#urgent.delete(abort)
      signal?.removeEventListener('abort', abort)
    }
  }

  get #isQuiet(): boolean {
    return this.current.health.isQuiet(this.#parts.driver.now)
  }

  get #standby(): Peer | undefined {
    return [...this.#dialed].find(
      ({ link, life }) => link.state === 'open' && life.state === 'alive' && !life.isSilent,
    )
  }

  /** A link that only broke is no reason: the same node can still answer what it has got. */
  get #mustMove(): boolean {
    const { state, isHung } = this.current.life
    return (
      this.#isClosing || isHung || state === 'dead' || state === 'left' || this.#spreadsUntil !== undefined
    )
  }

  /** This node has refused work because it closes. */
  closes(peer: Peer): void {
    if (peer !== this.current || this.#isClosing || this.#isStopped) return
    this.#isClosing = true
    // Its answer may name members that came a moment ago, such as its successor.
    this.#members.begin()
    this.#advance()
  }

  onEvent(event: CoreEvent): void {
    if (this.#isStopped) return
    if (event.kind === 'peer-closing' && event.peer === this.current.name) this.closes(this.current)
    if (event.kind === 'members-changed' && event.peer === this.current.name)
      this.#members.changed(event.hash)
    // A member that answers is alive before its link has opened.
    if (event.kind === 'peer-state' && [...this.#dialed].some(({ name }) => name === event.peer)) return
    if (event.kind === 'link-opened' && event.link === this.current.link) this.#arrive()
    if (CHANGES.has(event.kind) || (event.kind === 'peer-busy' && this.#wantsStandby)) this.#advance()
  }

  #arrive(): void {
    this.#isClosing = false
    this.#members.begin()
  }

  /** The client closes, and stays where it is. */
  stop(): void {
    this.#isStopped = true
    this.#members.stop()
    for (const peer of this.#dialed) this.#remove(peer)
  }

  /** The seed has the same chance as each of the others. Those are already in random order. */
  #choose(others: number): void {
    const { driver, random } = this.#parts
    this.#mustChoose = false
    const hasChoice = this.#members.all.some(({ name }) => name !== this.current.link.name)
    if (hasChoice && random.below(others + 1) > 0) this.#spreadsUntil = driver.now + SPREAD_MS
    else this.#settle()
  }

  #settle(): void {
    this.#spreadsUntil = undefined
    this.#settled.abort()
  }

  #advance(): void {
    if (this.#isStopped) return
    const { driver } = this.#parts
    const next = this.#mustMove ? this.#standby : undefined
    if (next !== undefined) this.#moveTo(next)
    for (const peer of this.#former)
      if (peer.operations.pending.size === 0 || !canAnswer(peer)) this.#remove(peer)
    if (this.#spreadsUntil !== undefined && driver.now >= this.#spreadsUntil) this.#settle()
    const needsOther = this.#mustMove || (this.#wantsStandby && this.#isQuiet)
    if (!needsOther) for (const peer of this.#dialed) this.#remove(peer)
    else if (this.#standby === undefined && driver.now >= this.#dialedAt + STEP_MS) this.#dialNext()
    if (this.#isQuiet && this.#standby !== undefined) for (const abort of this.#urgent) abort()
    const isBusy =
      (needsOther && this.#nextMember() !== undefined) ||
      this.#dialed.size + this.#former.size + this.#urgent.size > 0
    driver.schedule(this.#step, isBusy ? driver.now + STEP_MS : Number.POSITIVE_INFINITY)
  }

  #nextMember(): Listed | undefined {
    const { peers } = this.#parts.driver.core
    const { link } = this.current
    // Two connections of one client to one node would replace each other, and a seed may be any node.
    const isOpen = link.state === 'open'
    const seeds = isOpen ? [] : [this.#parts.settings.target]
    return [...this.#members.all, ...seeds].find(({ name }) => !peers.has(name) && name !== link.name)
  }

  #dialNext(): void {
    const { driver, settings } = this.#parts
    const member = this.#nextMember()
    if (member === undefined) return
    const { name } = member
    const { outbound } = driver.core
    const addresses = member.addresses.map((address) => settings.security?.withKey(address) ?? address)
    this.#dialedAt = driver.now
    try {
      outbound.addPeer(driver.now, name, new Link(name, driver.transport.dial(addresses)))
    } catch {
      // The address came from another process, and can never work.
      this.#members.forget(name)
    }
    const peer = outbound.peers.get(name)
    if (peer !== undefined) this.#dialed.add(peer)
  }

  #moveTo(next: Peer): void {
    const { driver } = this.#parts
    const old = this.current
    this.#dialed.delete(next)
    this.#members.stop()
    for (const leave of this.beforeMove) leave()
    if (this.#isClosing) this.#members.forget(old.link.name)
    this.#former.add(old)
    this.current = next
    if (next.name === this.#seedLink.peer) this.#seedLink = next.link
    // What still waits for the old node fails now, and can go to the new one.
    driver.core.outbound.caller.movedOn(driver.now, old.operations)
    this.#parts.moved(old.link.name)
    this.#arrive()
    if (this.#spreadsUntil === undefined) return
    this.#settle()
    // If this member ends at once, the next one is dialed without a pause.
    this.#dialedAt = Number.NEGATIVE_INFINITY
  }

  #remove(peer: Peer): void {
    const { driver } = this.#parts
    this.#dialed.delete(peer)
    this.#former.delete(peer)
    driver.core.outbound.removePeer(driver.now, peer)
    driver.transport.hangUp(peer.connection)
    // This empties its send queue.
    driver.down(peer.connection, 'closed', 'closed')
  }
}

function canAnswer({ link, life }: Peer): boolean {
  return link.state === 'open' && !life.isHung
}
