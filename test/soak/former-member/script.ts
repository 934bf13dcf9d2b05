/**
 * The modified program of the former member. It sits between a real node and its transport, and only listens
 * until `takeOver`. From then on the node is cut off, and the script speaks on its connections and new ones.
 */

import type { ConnectionId } from '../../../src/base/ids.ts'
import type { Random } from '../../../src/base/random.ts'
import { decodeFrames } from '../../../src/core/wire/batch.ts'
import type { Message } from '../../../src/core/wire/messages.ts'
import type { World } from '../../../src/node/runtime/world.ts'
import type { SimTransport } from '../../../src/sim/network/transport.ts'
import type { Transport, TransportListener } from '../../../src/transport/transport.ts'
import { encodeBatch } from '../../support/encode-batch.ts'
import { ALL_KINDS, Forger, type Transcript } from './forgeries.ts'
import { intercept } from './intercept.ts'
import { FORMER, type Invitations } from './invitations.ts'

/** A state machine moves on these kinds, so they come more often, and most often as an answer. */
const HANDSHAKE_KINDS = {
  asDialer: ['say-hello', 'signed-hello', 'signed-hello', 'hello'],
  asListener: ['challenge', 'welcome', 'welcome', 'refuse', 'refuse', 'goodbye', 'reply'],
} as const
/** A dialer gives up an address when it gets one of these from a void peer. */
const VERDICTS = ['challenge', 'refuse']
/** The script speaks on the newest connections only, because a listener does not see a connection end. */
const MAX_INBOUND = 16
const MAX_SEQUENCES = 8

export class Script {
  readonly #random: Random
  readonly #invitations: Invitations
  readonly #transcripts = new Map<ConnectionId, Transcript>()
  /** A transport takes one send at a time on a connection. The first of each queue is under way. */
  readonly #queues = new Map<ConnectionId, (() => void)[]>()
  /** Whether the script withholds VERDICTS, to keep each dialer in its handshake. */
  #stalls = false
  #transport: SimTransport
  #forger: Forger
  #hasTakenOver = false

  constructor(random: Random, invitations: Invitations) {
    this.#random = random
    this.#invitations = invitations
  }

  /** Returns the world of the real node. It has the mesh's gate key, whatever its invitation is. */
  wrap(world: World): World {
    const invitations = this.#invitations
    const credentials = invitations.securityOf(FORMER, 'node').credentials(world)
    this.#forger = new Forger(this.#random, invitations, credentials)
    const { gate } = invitations.securityOf('alpha', 'node').transportKeys()
    const transport = (node, keys) => {
      this.#transport = world.transport(this.#listenerFor(node), { ...keys, gate })
      return this.#transportForNode()
    }
    return { ...world, transport }
  }

  takeOver({ stalls }: { readonly stalls: boolean }): void {
    this.#stalls = stalls
    this.#hasTakenOver = true
  }

  /** Opens one more connection to a node. */
  dial(callee: string): void {
    const connection = this.#transport.dial([this.#invitations.addressOf(callee)])
    this.#transcripts.set(connection, { callee, sequences: [] })
  }

  /** Speaks unasked on one connection, or now and then replaces one that it has dialed. */
  step(): void {
    const all = [...this.#transcripts]
    const dialed = all.filter(([, { callee }]) => callee !== undefined)
    const inbound = all.filter(([, { callee }]) => callee === undefined).slice(-MAX_INBOUND)
    const [connection, transcript] = this.#forger.pick(this.#forger.pick([dialed, inbound, inbound])) ?? []
    if (connection === undefined) return
    if (transcript.callee !== undefined && this.#random.below(30) === 0) this.#transport.reset(connection)
    else this.#speak(connection, 0.3)
  }

  #speak(connection: ConnectionId, handshakeShare: number): void {
    const transcript = this.#transcriptOf(connection)
    const handshake = HANDSHAKE_KINDS[transcript.callee === undefined ? 'asListener' : 'asDialer']
    const messages = Array.from({ length: 1 + this.#random.below(3) }, () => {
      const kinds = this.#random.next() < handshakeShare ? handshake : ALL_KINDS
      const isStalling = this.#stalls && transcript.callee === undefined
      const usable = isStalling ? kinds.filter((kind) => !VERDICTS.includes(kind)) : kinds
      return this.#forger.forge(this.#forger.pick(usable), transcript)
    })
    for (const frames of encodeBatch(messages, 0)) this.#send(connection, frames, () => {})
  }

  #send(connection: ConnectionId, frames: readonly Uint8Array[], done): void {
    const queue = this.#queues.get(connection) ?? []
    this.#queues.set(connection, queue)
    const start = () =>
      this.#transport.send(connection, frames, (result) => {
        queue.shift()
        if (result === 'gone' && this.#transcripts.get(connection)?.callee === undefined)
          this.#transcripts.delete(connection)
        queue[0]?.()
        done(result)
      })
    if (queue.push(start) === 1) start()
  }

  #transcriptOf(connection: ConnectionId): Transcript {
    if (!this.#transcripts.has(connection)) this.#transcripts.set(connection, { sequences: [] })
    return this.#transcripts.get(connection)
  }

  #hear(connection: ConnectionId, messages: readonly Message[]): void {
    const transcript = this.#transcriptOf(connection)
    for (const message of messages) {
      if (message.kind === 'challenge') transcript.nonce = message.nonce
      if (message.kind === 'request' || message.kind === 'send')
        transcript.sequences = [...transcript.sequences, message.sequence].slice(-MAX_SEQUENCES)
    }
    // A node answers most of what a dialer says, so answers to all of that would never end.
    const share = transcript.callee === undefined ? 0.85 : 0.3
    if (this.#hasTakenOver && this.#random.next() < share) this.#speak(connection, 0.8)
  }

  #listenerFor(node: TransportListener): TransportListener {
    return intercept(node, {
      ...this.#untilTakeover(node, ['up', 'down', 'allFailed']),
      receive: (connection, frames) => {
        this.#hear(connection, decodeFrames(frames, 0).messages)
        if (!this.#hasTakenOver) node.receive(connection, frames)
      },
    })
  }

  #transportForNode(): Transport {
    let unusedId = 0
    return intercept(this.#transport, {
      ...this.#untilTakeover(this.#transport, ['skip', 'redirect', 'reset', 'probe', 'hangUp']),
      dial: (endpoints) => {
        if (this.#hasTakenOver) return --unusedId
        const connection = this.#transport.dial(endpoints)
        this.#transcripts.set(connection, { callee: this.#transport.remoteHost(connection), sequences: [] })
        return connection
      },
      send: (connection, frames, done) => {
        if (this.#hasTakenOver) return
        const welcome = decodeFrames(frames, 0).messages.find(({ kind }) => kind === 'welcome')
        if (welcome !== undefined) this.#transcriptOf(connection).welcome = welcome
        this.#send(connection, frames, done)
      },
    })
  }

  #untilTakeover(target: object, methods: readonly string[]) {
    const forward = (method) => [method, (...args) => this.#hasTakenOver || target[method](...args)]
    return Object.fromEntries(methods.map(forward))
  }
}
