/** Whatever happens in whatever order, the members, the hash, the events and the dials of one node agree. */

import test from 'ava'
import type { Incarnation } from '../../../src/base/ids.ts'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { type Contact, Membership, type MembershipEvent } from '../../../src/core/membership/membership.ts'
import {
  encodeMetadata,
  hashOf,
  type NodeMetadata,
  replaceInHash,
} from '../../../src/core/membership/metadata.ts'
import { timed, type Wakeable } from '../../support/timed.ts'

const NAMES = ['own', 'alpha', 'bravo', 'charlie', 'delta', 'echo']

/** A membership, what its owner keeps for it, and a choice of everything that may happen. */
class Play {
  now = 0
  readonly #random: Random
  readonly #dials = new Set<Contact>()
  /** The members for which the owner has a peer. */
  readonly #peers = new Set<string>()
  readonly #own: Membership & Wakeable

  constructor(seed: number) {
    const random = seededRandom(seed)
    this.#random = random
    const listed = [{ name: 'alpha', addresses: ['alpha:1'] }].slice(random.below(2))
    const settings = {
      card: this.#card('own'),
      seeds: ['alpha:1', '10.0.0.1:1', 'own:1'],
      listed,
      forgetMs: 60_000,
    }
    this.#own = timed(
      (timers) =>
        new Membership(timers, 0, settings, random, {
          dial: (_now, contact) => this.#dials.add(contact),
          hangUp: (contact) => this.#check(this.#dials.delete(contact), 'it hangs up a dial that has ended'),
          send: (to) => this.#check(this.#own.members.has(to), 'it sends to a stranger'),
          emit: (event) => this.#emitted(event),
          isMissing: () => false,
        }),
    )
    for (const name of this.#own.members.keys()) this.#peers.add(name)
  }

  /** One thing that happens. */
  step(): void {
    const own = this.#own
    const steps = [
      () => own.greeted(this.now, this.#card()),
      () => this.#answer((contact) => own.greeted(this.now, this.#card(), contact)),
      () => this.#answer((contact) => own.unreachable(this.now, contact, 'refused')),
      () => this.#answer((contact) => own.reachedSelf(this.now, contact)),
      () => own.updated(this.now, this.#card()),
      () => own.heardHash(this.now, this.#pick(NAMES), this.#pick([own.hash, 1, 2])),
      () => own.stateChanged(this.now, this.#pick(NAMES), this.#pick(['alive', 'suspect', 'dead', 'left'])),
      () => own.listed(this.now, this.#pick(NAMES), [this.#card(), this.#card()].map(encodeMetadata), true),
      () => own.change(this.now, { labels: { at: `${this.now}` } }),
      () => own.setListed(this.now, [{ name: this.#pick(NAMES), addresses: ['new:1'] }]),
      () => own.forget(this.now, this.#pick(NAMES)),
      () => this.#pass(this.#pick([10, 3000, 100_000])),
    ]
    this.#pick(steps)()
    this.#checkAll()
  }

  #pass(ms: number): void {
    const end = this.now + ms
    for (let idle = 0; this.#own.deadline <= end; idle += 1) {
      if (this.#own.deadline > this.now) idle = 0
      this.#check(idle < 20, 'its deadline does not advance')
      this.now = Math.max(this.now, this.#own.deadline)
      this.#own.wake(this.now)
    }
    this.now = end
  }

  #checkAll(): void {
    const { members, hash, self, isAlone } = this.#own
    const live = [...members.values()].filter(({ state }) => state === 'alive' || state === 'suspect')
    const cards = live.flatMap(({ card }) => (card === undefined ? [] : [card]))
    const sum = [self, ...cards].reduce((total, card) => replaceInHash(total, 0, hashOf(card)), 0)
    this.#check(hash === sum, 'the hash is not the sum of the live cards')
    this.#check(isAlone === (cards.length === 0), 'it is wrong about being alone')
    this.#check(
      [...members.keys()].every((name) => this.#peers.has(name)),
      'a member has no peer',
    )
    this.#check(members.size === this.#peers.size, 'a peer is no member')
  }

  #emitted({ kind, member }: MembershipEvent): void {
    this.#check(this.#peers.has(member.name) === (kind !== 'member-joined'), `${kind} at the wrong time`)
    if (kind === 'member-joined') this.#peers.add(member.name)
    if (kind === 'member-forgotten') this.#peers.delete(member.name)
  }

  #answer(how: (contact: Contact) => void): void {
    const [contact] = this.#dials
    if (contact === undefined) return
    this.#dials.delete(contact)
    how(contact)
  }

  #card(name = this.#pick(NAMES)): NodeMetadata {
    const incarnation = (1 + this.#random.below(3)) as Incarnation
    const addresses = [`${name}:${1 + this.#random.below(3)}`]
    const revision = 1 + this.#random.below(3)
    return { name, incarnation, revision, addresses, labels: {}, version: '0.2.0', announced: {} }
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)] as T
  }

  #check(holds: boolean, fault: string): void {
    if (!holds) throw new Error(fault)
  }
}

test('members, hash, events and dials agree after each of 200 random steps, with 200 seeds', (t) => {
  for (let seed = 1; seed <= 200; seed += 1) {
    const play = new Play(seed)
    t.notThrows(() => {
      for (let step = 0; step < 200; step += 1) play.step()
    }, `seed ${seed}`)
  }
})
