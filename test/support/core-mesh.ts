/**
 * Several cores joined by direct connections in memory and one clock that a test moves by hand: no sockets,
 * no bytes, no delay. A test connects, cuts, kills and restarts, and reads what the cores told.
 *
 * The simulator does this with encoded frames, chance and faults; here every step is the test's own.
 */

import type { ConnectionId } from '../../src/base/ids.ts'
import type { PublicKey } from '../../src/base/keys.ts'
import { seededRandom } from '../../src/base/random.ts'
import { type CoreEvent, ProtocolCore } from '../../src/core/core.ts'
import type { Net } from '../../src/core/mesh.ts'
import type { Peer } from '../../src/core/peers/peer.ts'
import type { OperationOutcome } from '../../src/core/rpc/pending-request.ts'
import type { PeerAuthenticator } from '../../src/core/security/credentials.ts'
import type { Message, Role } from '../../src/core/wire/messages.ts'
import { withOutcomes } from './recorder.ts'
import { card, connection, incarnation } from './samples.ts'

type Outcome = OperationOutcome | { readonly kind: 'broadcast-done' }

/** One process of the mesh. */
export class Member {
  readonly name: string
  /** With this key, it listens. */
  readonly key: PublicKey | undefined
  readonly core: ProtocolCore
  readonly events: (CoreEvent | Outcome)[]
  /** What it sent, newest last, with the name of the one it was for. */
  readonly sent: { readonly to: string; readonly message: Message }[] = []

  constructor(name: string, core: ProtocolCore, events: (CoreEvent | Outcome)[], key: PublicKey | undefined) {
    this.key = key
    this.name = name
    this.core = core
    this.events = events
  }

  /** What it knows of another member. */
  peer(name: string): Peer {
    const peer = this.core.peers.get(name)
    if (peer === undefined) throw new Error(`"${name}" is no peer of "${this.name}"`)
    return peer
  }

  /** The events of one kind since the last call; all others stay. */
  take<K extends (CoreEvent | Outcome)['kind']>(kind: K): Extract<CoreEvent | Outcome, { kind: K }>[] {
    const taken = this.events.filter(
      (event): event is Extract<CoreEvent | Outcome, { kind: K }> => event.kind === kind,
    )
    const others = this.events.filter((event) => event.kind !== kind)
    this.events.splice(0, this.events.length, ...others)
    return taken
  }

  /** The kinds of what it sent to somebody since the last call, signs of life left out. */
  takeSent(to: string): string[] {
    const kinds = this.sent.filter((each) => each.to === to).map(({ message }) => message.kind)
    this.sent.length = 0
    return kinds.filter((kind) => kind !== 'heartbeat' && kind !== 'heartbeat-reply')
  }
}

/** One dialed connection: its two ends, and the id that the other end has for it while it is up. */
interface Line {
  readonly from: string
  readonly to: string
  readonly id: ConnectionId
  inbound: ConnectionId | undefined
}

interface OutgoingMessage {
  readonly line: Line
  readonly inbound: ConnectionId
  readonly isOutward: boolean
  readonly messages: Message[]
}

const NOT_TOLD = {
  role: 'node' as Role,
  tickMs: 500,
  verbs: ['greet', 'note'],
  seeds: [] as readonly string[],
  forgetMs: 600_000,
  /** For a secure mesh. */
  credentials: undefined as PeerAuthenticator | undefined,
}

/** The address of a process, and the process at an address. */
export function addressOf(name: string): string {
  return `tcp://${name}:7000`
}

function nameAt(address: string): string {
  return address.slice('tcp://'.length, -':7000'.length)
}

/** The mesh. Time starts at 1000 ms. */
export class CoreMesh {
  now = 1000
  /** All links that were reset. */
  readonly resets: CoreEvent[] = []
  /** Decides which messages get lost. */
  isLost: (from: string, to: string, message: Message) => boolean = () => false
  readonly #members = new Map<string, Member>()
  readonly #lines: Line[] = []
  #parcels: OutgoingMessage[] = []
  #nextId = 1
  #nextIncarnation = 1

  /** Starts a process; its links are down until they are connected. */
  start(name: string, peers: readonly string[], changes: Partial<typeof NOT_TOLD> = {}): Member {
    const { role, tickMs, verbs, seeds, forgetMs, credentials } = { ...NOT_TOLD, ...changes }
    const listed = peers.map((peer) => ({ name: peer, addresses: [addressOf(peer)] }))
    const ownIncarnation = incarnation(this.#nextIncarnation)
    const events: (CoreEvent | Outcome)[] = []
    const core = new ProtocolCore(
      this.now,
      {
        self: {
          name,
          role,
          incarnation: ownIncarnation,
          network: 'test',
          maxBodyBytes: 16 * 1024 * 1024,
        },
        target: role === 'client' ? listed[0] : undefined,
        membership:
          role === 'client' ? undefined : { card: card(name, ownIncarnation), seeds, listed, forgetMs },
        tickMs,
        hasVerb: (verb) => verbs.includes(verb),
        credentials,
      },
      seededRandom(this.#nextIncarnation),
      {
        send: (to, message) => {
          this.#send(name, to, message)
          return true
        },
        emit: (event) => events.push(event),
        net: this.#net(name),
      },
    )
    withOutcomes(core.outbound.caller, {
      emit: (outcome) => {
        if (outcome.operation.request.kind !== 'broadcast') events.push(outcome)
      },
    })
    this.#nextIncarnation += 1
    const member = new Member(name, core, events, credentials?.own.curveKey)
    this.#members.set(name, member)
    return member
  }

  /** Ends a process at once: nobody hears a goodbye, all its connections break, and its address refuses. */
  kill(name: string): void {
    this.#members.delete(name)
    for (const line of [...this.#lines]) {
      if (line.from === name) {
        this.#lines.splice(this.#lines.indexOf(line), 1)
      } else if (line.to === name) {
        this.cut(line.from, name)
        this.#at(line.from).core.linkDown(this.now, line.id, 'refused')
      }
    }
    this.settle()
  }

  /** Brings the link of `from` to `to` up, as the transport does. */
  connect(from: string, to: string): void {
    const line = this.#line(from, to)
    line.inbound = this.#newId()
    this.#at(from).core.linkUp(this.now, line.id, this.#members.get(line.to)?.key)
    this.settle()
  }

  /** Connects each of two with the other. */
  join(left: string, right: string): void {
    this.connect(left, right)
    this.connect(right, left)
  }

  /** Breaks the link of `from` to `to`. */
  cut(from: string, to: string, cause: 'closed' | 'silent' | 'unreachable' = 'closed'): void {
    const line = this.#line(from, to)
    line.inbound = undefined
    this.#parcels = this.#parcels.filter((parcel) => parcel.line !== line)
    this.#at(from).core.linkDown(this.now, line.id, cause)
  }

  /** Sends as somebody who keeps to no rule, on the link of `from` to `to`. */
  forge(from: string, to: string, ...messages: Message[]): void {
    const { inbound } = this.#line(from, to)
    if (inbound === undefined) throw new Error('the link is down')
    this.#at(to).core.receive(this.now, inbound, messages)
    this.settle()
  }

  /** Answers as somebody who keeps to no rule, on the link of `to` to `from`. */
  forgeAnswer(from: string, to: string, ...messages: Message[]): void {
    this.#at(to).core.receive(this.now, this.#line(to, from).id, messages)
    this.settle()
  }

  /** Moves the clock, with a wake at each deadline, and delivers what is sent at once. */
  pass(ms: number): void {
    const until = this.now + ms
    for (;;) {
      this.settle()
      const next = Math.min(...[...this.#members.values()].map((member) => member.core.deadline))
      if (next > until) break
      this.now = Math.max(this.now, next)
      for (const member of this.#members.values())
        if (member.core.deadline <= this.now) member.core.wake(this.now)
    }
    this.now = until
  }

  /** Delivers whatever is on its way, and resets the links that want it. */
  settle(): void {
    for (let round = 0; round < 1000; round += 1) {
      for (const member of this.#members.values()) {
        for (const event of member.take('reset-link')) {
          this.resets.push(event)
          this.#reset(member, event.link.peer)
        }
      }
      for (const member of this.#members.values()) member.core.transfers.outgoing.begin(this.now)
      const parcels = this.#parcels
      if (parcels.length === 0) return
      this.#parcels = []
      for (const parcel of parcels) this.#deliver(parcel)
    }
    throw new Error('the mesh does not come to rest')
  }

  /** Dials only make lines: the test connects them. */
  #net(from: string): Net {
    return {
      dial: ([address = '']) => {
        const line: Line = { from, to: nameAt(address), id: this.#newId(), inbound: undefined }
        this.#lines.push(line)
        return line.id
      },
      redirect: () => {},
      // Each member has one address, so its connection stays.
      skip: () => {},
      hangUp: (id) => this.#hangUp(id),
    }
  }

  #hangUp(id: ConnectionId): void {
    const line = this.#lines.find((each) => each.id === id)
    if (line !== undefined) this.#lines.splice(this.#lines.indexOf(line), 1)
  }

  #reset(member: Member, to: string): void {
    const line = this.#line(member.name, to)
    line.inbound = undefined
    member.core.linkDown(this.now, line.id, 'reset')
    if (!this.#members.has(to)) return
    line.inbound = this.#newId()
    member.core.linkUp(this.now, line.id, this.#members.get(line.to)?.key)
  }

  #send(from: string, id: ConnectionId, message: Message): void {
    const dialled = this.#lines.find((line) => line.id === id)
    const line = dialled ?? this.#lines.find((each) => each.inbound === id)
    const isOutward = dialled !== undefined
    if (line?.inbound === undefined) {
      // Nobody is at the other end of an inbound connection any more; it is told later than inside the call.
      if (!isOutward) this.#parcels.push({ line: GONE, inbound: id, isOutward, messages: [message] })
      return
    }
    const to = isOutward ? line.to : line.from
    this.#members.get(from)?.sent.push({ to, message })
    if (this.isLost(from, to, message)) return
    const { inbound } = line
    const last = this.#parcels.at(-1)
    const isSame = last?.line === line && last.isOutward === isOutward && last.inbound === inbound
    if (isSame) last.messages.push(message)
    else this.#parcels.push({ line, inbound, isOutward, messages: [message] })
  }

  #deliver({ line, inbound, isOutward, messages }: OutgoingMessage): void {
    if (line === GONE) {
      for (const member of this.#members.values()) member.core.connectionGone(this.now, inbound)
      return
    }
    if (line.inbound !== inbound) return
    const member = this.#members.get(isOutward ? line.to : line.from)
    member?.core.receive(this.now, isOutward ? inbound : line.id, messages)
  }

  #line(from: string, to: string): Line {
    const line = this.#lines.find((each) => each.from === from && each.to === to)
    if (line === undefined) throw new Error(`${from} does not dial ${to}`)
    return line
  }

  #at(name: string): Member {
    const member = this.#members.get(name)
    if (member === undefined) throw new Error(`${name} does not run`)
    return member
  }

  #newId(): ConnectionId {
    this.#nextId += 1
    return connection(this.#nextId)
  }
}

/** Stands for the way to nobody. */
const GONE: Line = { from: '', to: '', id: connection(0), inbound: undefined }

/** Two nodes that are connected both ways. */
export interface Pair {
  readonly mesh: CoreMesh
  readonly alpha: Member
  readonly bravo: Member
}

/** Starts alpha and bravo. */
export function startPair(): Pair {
  const mesh = new CoreMesh()
  const alpha = mesh.start('alpha', ['bravo'])
  const bravo = mesh.start('bravo', ['alpha'])
  mesh.join('alpha', 'bravo')
  return { mesh, alpha, bravo }
}
