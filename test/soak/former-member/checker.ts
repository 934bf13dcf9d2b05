/**
 * Judges the valid nodes and clients from outside: by their frames, their disks, their events and their
 * status. A process is judged for what it does with the former member only once it knows it to be void.
 */

import type { ConnectionId } from '../../../src/base/ids.ts'
import { decodeFrames } from '../../../src/core/wire/batch.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import type { RevocationStore } from '../../../src/keys/invite.ts'
import type { World } from '../../../src/node/runtime/world.ts'
import type { Client, Node } from '../../../src/sim/index.ts'
import type { Counts } from '../subject.ts'
import { intercept } from './intercept.ts'
import { FORMER, FOUNDERS, INVENTED, type Invitations, NEWCOMER } from './invitations.ts'

/**
 * `gave`: a valid process sent something. `changed`: it believed something. `work`: its own work was not
 * done. `kept`: an unmodified former member did not stand down.
 */
export type FindingKind = 'gave' | 'changed' | 'work' | 'kept' | 'error'

/** A running process tests the certificates of its peers every 500 ms. */
export const EXPIRY_CHECK_MS = 500

const HANDSHAKE = { dialer: ['say-hello'], listener: ['say-hello', 'challenge', 'refuse'] }
/** The failure detector may take this long to give up a peer that was alive. */
const DETECTION_MS = 3000
/** A client has this long to get from a void node to a valid one. */
const MOVE_MS = 1000
/** The network has no faults and no valid member stops, so only the former member can cause these. */
const LOSSES = ['member:forgotten', 'peer:left', 'peer:restarted']
const OUTAGES = ['peer:suspect', 'peer:dead', 'link:down', 'link:refused', 'link:reset']
/** These say that a peer was believed. */
const BELIEFS = [...LOSSES, 'member:joined', 'member:changed', 'peer:alive', 'link:up', 'link:refused']

export class Checker {
  readonly counts: Counts = {}
  /** The virtual time. */
  now = () => 0
  /** From this time on, each process knows the former member to be void, without a revocation. */
  voidAt = Number.POSITIVE_INFINITY
  readonly #invitations: Invitations
  /** The valid nodes that run. Whoever else a node believes can only be the former member. */
  readonly #members = new Set(FOUNDERS)
  /** When each process had the revocation. */
  readonly #learnedAt = new Map<string, number>()
  /** The first finding with each text, because a fault repeats. */
  readonly #findings = new Map<string, string>()

  constructor(invitations: Invitations) {
    this.#invitations = invitations
  }

  get findings(): string[] {
    return [...this.#findings.values()]
  }

  find(kind: FindingKind, text: string): void {
    if (!this.#findings.has(text)) this.#findings.set(text, `${kind}: ${text}, at ${this.now()} ms`)
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1
  }

  /** True if the process has known for longer than `forMs` that the former member is void. */
  knows(name: string, forMs = 0): boolean {
    return this.now() - forMs > Math.min(this.voidAt, this.#learnedAt.get(name) ?? Number.POSITIVE_INFINITY)
  }

  /** Judges a process as knowing the revocation from this time on. A client has no disk that shows it. */
  expectKnown(name: string, at: number): void {
    if (!this.#learnedAt.has(name)) this.#learnedAt.set(name, at)
  }

  /** The disk of a process that starts now. It shows when the process learns the revocation. */
  diskOf(name: string): RevocationStore {
    let saved: readonly Uint8Array[] = []
    // Its invitation has each revocation so far.
    const { revocation, areOld } = this.#invitations
    if (revocation !== undefined && !areOld && name !== FORMER)
      this.expectKnown(name, Number.NEGATIVE_INFINITY)
    const save = (statements) => {
      saved = statements
      if (saved.some((each) => this.#isItsRevocation(each))) this.expectKnown(name, this.now())
    }
    return { load: () => saved, save }
  }

  /** Returns a world that shows the checker what a valid process exchanges with the former member. */
  tap(name: string, role: 'node' | 'client', world: World): World {
    const transport = (listener, keys) => {
      const dialed = new Set<ConnectionId>()
      const watch = (connection, frames, judge) => {
        if (inner.remoteHost(connection) !== FORMER || !this.knows(name)) return
        const { messages, malformed } = decodeFrames(frames, 0)
        if (malformed !== undefined) this.find('error', `a frame at ${name} is malformed: ${malformed}`)
        for (const message of messages) judge(dialed.has(connection) ? 'dialer' : 'listener', message)
      }
      const receive = (connection, frames) => {
        watch(connection, frames, (end, message) => this.#delivered(role === 'node' ? end : role, message))
        listener.receive(connection, frames)
      }
      const inner = world.transport(intercept(listener, { receive }), keys)
      return intercept(inner, {
        dial: (endpoints) => {
          this.#checkAddresses(name, endpoints)
          const connection = inner.dial(endpoints)
          dialed.add(connection)
          return connection
        },
        redirect: (connection, endpoints) => {
          this.#checkAddresses(name, endpoints)
          inner.redirect(connection, endpoints)
        },
        send: (connection, frames, done) => {
          watch(connection, frames, (end, message) => this.#sent(name, end, message))
          inner.send(connection, frames, done)
        },
      })
    }
    return { ...world, transport }
  }

  /** Judges the events of a valid node from now on. */
  follow(node: Node): void {
    const { name } = node
    this.#members.add(name)
    // A listed member that starts late is rightly reported as down until its first link.
    const unlinked = new Set([NEWCOMER])
    node.on('name:taken', () => this.find('changed', `${name} lost its name`))
    for (const kind of new Set([...BELIEFS, ...OUTAGES]))
      node.on(kind, ({ peer, member }) => {
        const subject = peer ?? member
        if (kind === 'link:up') unlinked.delete(subject)
        if (['peer:dead', 'link:reset'].includes(kind) && unlinked.has(subject)) return
        const isWrong = this.#isOutsider(subject)
          ? BELIEFS.includes(kind) && this.knows(name)
          : [...LOSSES, ...OUTAGES].includes(kind)
        if (isWrong) this.find('changed', `${name} reports ${kind} of ${subject}`)
      })
  }

  /** Judges what a valid node shows now. */
  inspect(node: Node): void {
    const { name, peers, introduced, seeds } = node.status()
    if (!this.knows(name)) return
    this.count('views')
    for (const peer of peers.filter((each) => this.#isOutsider(each.name))) {
      if (peer.proven || peer.link === 'open') this.find('changed', `${name} has a link to ${peer.name}`)
      if (peer.state === 'alive' && this.knows(name, DETECTION_MS))
        this.find('changed', `${name} shows ${peer.name} as alive`)
    }
    const names = [...peers, ...introduced].map((each) => each.name)
    if ([...names, ...seeds.map(({ answeredBy }) => answeredBy)].includes(INVENTED))
      this.find('changed', `${name} shows a member that the former member has invented`)
  }

  /** Judges where a client is now. */
  inspectClient(name: string, client: Client): void {
    if (client.node === FORMER && this.knows(name, MOVE_MS))
      this.find('changed', `${name} has the former member as its node`)
  }

  #isOutsider(name: string): boolean {
    return !this.#members.has(name)
  }

  #isItsRevocation(statement: Uint8Array): boolean {
    const { revocation } = this.#invitations
    return revocation !== undefined && Buffer.compare(revocation, statement) === 0
  }

  #checkAddresses(name: string, endpoints: readonly string[]): void {
    if (endpoints.some((each) => each.includes(INVENTED)))
      this.find('changed', `${name} dials an address that the former member has invented`)
  }

  #delivered(end: string, message: Message): void {
    this.count(`${message.kind} at a ${end}`)
    if (message.kind === 'refuse' && end !== 'listener') this.count(`refuse "${message.reason}" at a ${end}`)
  }

  #sent(name: string, end: keyof typeof HANDSHAKE, message: Message): void {
    this.count(`messages from a ${end}`)
    const isAllowed =
      message.kind === 'revocations'
        ? message.statements.every((each) => this.#isItsRevocation(each))
        : HANDSHAKE[end].includes(message.kind)
    if (!isAllowed) this.find('gave', `${name} sent a ${message.kind} to the former member, as its ${end}`)
  }
}
