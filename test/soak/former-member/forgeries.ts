/**
 * A well-formed message of each kind, as the former member would write it to be believed. It knows what a
 * member learns: names, addresses, public certificates, and the numbers on its own connections.
 */

import { newIncarnation } from '../../../src/base/ids.ts'
import type { Random } from '../../../src/base/random.ts'
import { encodeMetadata } from '../../../src/core/membership/metadata.ts'
import type { PeerAuthenticator } from '../../../src/core/security/credentials.ts'
import { contentOf } from '../../../src/core/wire/batch.ts'
import { encodeBody } from '../../../src/core/wire/body.ts'
import { FORGET_VERB, MESSAGE_VERB, STATUS_VERB } from '../../../src/core/wire/built-in-verbs.ts'
import { KINDS } from '../../../src/core/wire/kinds.ts'
import { NONCE_BYTES } from '../../../src/core/wire/limits.ts'
import { type Message, REFUSE_REASONS, REJECT_REASONS } from '../../../src/core/wire/messages.ts'
import { SIM_EPOCH_MS } from '../../../src/sim/time/clock.ts'
import { bodyOf, card, hello, reject, reply, request, send, welcome } from '../../support/samples.ts'
import { named } from '../subject.ts'
import { ABSENT, FORMER, FOUNDERS, INVENTED, type Invitations, NETWORK, NEWCOMER } from './invitations.ts'

export const ALL_KINDS = Object.keys(KINDS) as Message['kind'][]
/** The body or text of each forged request and answer. */
export const FORGED = 'forged by the former member'

const VALID_NAMES = [...FOUNDERS, ABSENT, NEWCOMER]

/** What has passed on one connection, also while the former member was valid. */
export interface Transcript {
  /** The node that the former member has dialed. Undefined if the other end has dialed. */
  readonly callee?: string
  /** From the last CHALLENGE of the other end. */
  nonce?: Uint8Array
  /** The last WELCOME that the former member has sent as a real node. */
  welcome?: Message
  /** The numbers of the last requests and one-way messages of the other end. */
  sequences: number[]
}

export class Forger {
  readonly #random: Random
  readonly #invitations: Invitations
  readonly #credentials: PeerAuthenticator
  readonly #certificates: Map<string, Uint8Array>
  /** Revocations of valid members by authorities that have no say in this mesh. */
  readonly #revocations: Uint8Array[]
  #sequence = 0

  constructor(random: Random, invitations: Invitations, credentials: PeerAuthenticator) {
    this.#random = random
    this.#invitations = invitations
    this.#credentials = credentials
    const names = [FORMER, ...VALID_NAMES]
    this.#certificates = new Map(names.map((name) => [name, invitations.certificateOf(name)]))
    const { otherAuthority, otherNetwork } = invitations
    this.#revocations = [otherAuthority.revoke('*'), otherNetwork.revoke('*')]
  }

  /** Throws for a kind that has no row here, so a new kind of message fails the run until it gets one. */
  forge(kind: Message['kind'], transcript: Transcript): Message {
    const sequence = () => this.pick(transcript.sequences) ?? this.#small()
    const transfer = this.#small()
    const rows = {
      hello: () => this.#hello(transcript),
      'signed-hello': () => this.#signedHello(transcript),
      welcome: () => this.pick([transcript.welcome, undefined]) ?? this.#welcome(),
      challenge: () => this.#challenge(),
      refuse: () => ({ reason: this.pick(REFUSE_REASONS), text: 'No', holder: `tcp://${INVENTED}:7000` }),
      'say-hello': () => ({}),
      revocations: () => ({ statements: this.#statements() }),
      heartbeat: () => this.#heartbeat(),
      'heartbeat-reply': () => ({ number: this.#small(), loopDelayMs: this.pick([0, 9000]) }),
      goodbye: () => ({ accepted: this.pick([undefined, { from: 1, ranges: [] }]) }),
      card: () => ({ card: this.#card(this.#identity()) }),
      'ask-list': () => ({}),
      list: () => ({
        cards: [INVENTED, this.#name()].map((name) => this.#card(this.#identity(name))),
        isLast: true,
      }),
      request: () => this.#request(),
      reply: () => reply(sequence(), encodeBody(FORGED)),
      reject: () => reject(sequence(), { reason: this.pick(REJECT_REASONS), text: FORGED }),
      cancel: () => ({ sequence: sequence() }),
      send: () => send(++this.#sequence, this.#call()),
      ack: () => ({ ranges: [{ first: 1, last: sequence() }] }),
      push: () => ({ key: this.#small(), number: 1, item: encodeBody(FORGED).bytes }),
      offer: () => {
        const head = { ...this.pick([this.#request(), reply(sequence())]), body: bodyOf(0) }
        return { transfer, totalBytes: 600_000, isRepeat: this.#flip(), head }
      },
      chunk: () => ({ transfer, offset: 0, body: bodyOf(100) }),
      credit: () => ({ transfer, receivedBytes: 0, limitBytes: 1_000_000, goBack: this.#flip() }),
      decline: () => ({ transfer }),
      withdraw: () => ({ transfer }),
      watch: () => ({ sequence: sequence() }),
    }
    return { ...named(rows, kind)(), kind }
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)]
  }

  #flip(): boolean {
    return this.pick([true, false])
  }

  #small(): number {
    return 1 + this.#random.below(3)
  }

  #name(): string {
    return this.#flip() ? FORMER : this.pick([...VALID_NAMES, INVENTED])
  }

  /** An older incarnation has the right to a name, and a newer one looks like a restart. */
  #identity(name = this.#name()) {
    return { name, incarnation: newIncarnation(SIM_EPOCH_MS + this.pick([-60_000, 60_000]), 0) }
  }

  #card({ name, incarnation }): Uint8Array {
    const addresses = [`${this.#invitations.keyOf(FORMER)}@tcp://${this.pick([FORMER, INVENTED])}:7000`]
    const claims = { addresses, revision: 1000, announced: { handles: ['work'] } }
    return encodeMetadata({ ...card(name, incarnation), ...claims })
  }

  /** Its own certificate, or the public one of the valid member whose name it uses. */
  #certificate(name: string): Uint8Array {
    return this.#certificates.get(this.pick([name, name, FORMER])) ?? this.#certificates.get(FORMER)
  }

  #hello({ callee = '' }: Transcript) {
    const identity = this.#identity()
    const role = this.pick(['node', 'node', 'client'])
    const metadata = role === 'node' ? this.#card(identity) : undefined
    return hello({ ...identity, role, network: NETWORK, expects: callee, card: metadata })
  }

  /** The signature is right for the connection, so only the certificate stands between it and a session. */
  #signedHello(transcript: Transcript) {
    const { callee = FORMER, nonce = new Uint8Array(NONCE_BYTES) } = transcript
    const content = this.#hello(transcript)
    const proof = this.#credentials.greet(this.#invitations.keyOf(callee), nonce, contentOf(content))
    return { ...proof, certificate: this.#certificate(content.name) }
  }

  #welcome() {
    const identity = this.#identity()
    return welcome({ ...identity, window: this.#small(), card: this.#card(identity) })
  }

  #challenge() {
    const name = this.#name()
    return { name, nonce: new Uint8Array(NONCE_BYTES), certificate: this.#certificate(name) }
  }

  #statements(): Uint8Array[] {
    return [this.#invitations.revocation, ...this.#revocations].filter((each) => each && this.#flip())
  }

  #heartbeat() {
    const flags = { wantsReply: this.#flip(), hearsNothing: this.#flip() }
    return { ...flags, number: this.#small(), loopDelayMs: 0, tickMs: 500, hash: this.#small() }
  }

  #request() {
    return request(++this.#sequence, { ...this.#call(), deadlineAt: 5000 })
  }

  #call() {
    const verb = this.pick(['work', 'work', MESSAGE_VERB, STATUS_VERB, FORGET_VERB])
    return { verb, body: encodeBody(verb === FORGET_VERB ? this.pick([FORMER, ...VALID_NAMES]) : FORGED) }
  }
}
