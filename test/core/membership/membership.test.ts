/** The rules of the membership of one node, each by its letter and number. */

import test from 'ava'
import type { Incarnation } from '../../../src/base/ids.ts'
import { seededRandom } from '../../../src/base/random.ts'
import {
  type Contact,
  Membership,
  type MembershipMessage,
  type MembershipSettings,
} from '../../../src/core/membership/membership.ts'
import { decodeMetadata, encodeMetadata, type NodeMetadata } from '../../../src/core/membership/metadata.ts'
import { timed, type Wakeable } from '../../support/timed.ts'

const MINUTE_MS = 60_000

function cardOf(name: string, changes: Partial<NodeMetadata> = {}): NodeMetadata {
  const incarnation = 1 as Incarnation
  const addresses = [`${name}:1`]
  return {
    name,
    incarnation,
    revision: 1,
    addresses,
    labels: {},
    version: '0.2.0',
    announced: {},
    ...changes,
  }
}

/** The membership of the node "own", and everything that it does. */
class Scene {
  now = 0
  readonly dials: Contact[] = []
  readonly hungUp: Contact[] = []
  readonly sent: { to: string; message: MembershipMessage }[] = []
  readonly events: string[] = []
  /** The members that are dead, or have no open link. */
  readonly missing = new Set<string>()
  readonly own: Membership & Wakeable

  constructor(settings: Partial<MembershipSettings> = {}) {
    const all = { card: cardOf('own'), seeds: [], listed: [], forgetMs: 10 * MINUTE_MS, ...settings }
    this.own = timed(
      (timers) =>
        new Membership(timers, 0, all, seededRandom(1), {
          dial: (_now, contact) => this.dials.push(contact),
          hangUp: (contact) => this.hungUp.push(contact),
          send: (to, message) => this.sent.push({ to, message }),
          emit: ({ kind, member }) => this.events.push(`${kind} ${member.name}`),
          isMissing: (name) => this.missing.has(name),
        }),
    )
  }

  /** Lets time pass, and wakes the membership when it wants to be woken. */
  pass(ms: number): void {
    const end = this.now + ms
    for (let steps = 0; this.own.deadline <= end; steps += 1) {
      if (steps > 100_000) throw new Error('The deadline does not advance')
      this.now = Math.max(this.now, this.own.deadline)
      this.own.wake(this.now)
    }
    this.now = end
  }

  greet(...names: string[]): void {
    for (const name of names) this.own.greeted(this.now, cardOf(name))
  }

  /** `by` sends its list, with these cards of others. */
  list(by: string, ...cards: NodeMetadata[]): void {
    this.own.listed(this.now, by, cards.map(encodeMetadata), true)
  }

  /** The addresses that were dialed since the last call. */
  dialed(): string[] {
    return this.dials.splice(0).flatMap(({ addresses }) => addresses)
  }

  /** Who was asked for a list since the last call. */
  asked(): string[] {
    return this.sent.splice(0).flatMap(({ to, message }) => (message.kind === 'ask-list' ? [to] : []))
  }

  get members(): string[] {
    return [...this.own.members.keys()]
  }

  get introduced(): string[] {
    return [...this.own.introduced.keys()]
  }
}

/** Two memberships that know the same members have the same hash. */
function hashWith(...cards: NodeMetadata[]): number {
  const scene = new Scene()
  for (const card of cards) scene.own.greeted(0, card)
  return scene.own.hash
}

test('M1: a node that greets is a member, and a node in a list is not', (t) => {
  const scene = new Scene()
  scene.greet('bravo')
  scene.list('bravo', cardOf('charlie'))
  t.deepEqual(scene.members, ['bravo'])
  t.deepEqual(scene.introduced, ['charlie'])
  scene.greet('charlie')
  t.deepEqual(scene.members, ['bravo', 'charlie'])
  t.deepEqual(scene.introduced, [])
  t.deepEqual(scene.events, ['member-joined bravo', 'member-joined charlie'])
})

test('M1: a node in the peers file is a member from the start, and its owner dials it', (t) => {
  const listed = ['own', 'bravo'].map((name) => ({ name, addresses: [`${name}:1`] }))
  const scene = new Scene({ listed })
  scene.pass(MINUTE_MS)
  t.deepEqual(scene.members, ['bravo'])
  t.like(scene.own.members.get('bravo'), { card: undefined, isListed: true, addresses: ['bravo:1'] })
  t.deepEqual(scene.dialed(), [])
  t.is(scene.own.hash, hashWith())
  scene.own.greeted(0, cardOf('bravo', { addresses: ['10.0.0.2:1', 'bravo:1'] }))
  t.deepEqual(scene.own.members.get('bravo')?.addresses, ['bravo:1', '10.0.0.2:1'])
  t.deepEqual(scene.events, ['member-changed bravo'])
})

test('M1: the peers file may change while the node runs', (t) => {
  const scene = new Scene({ listed: [{ name: 'bravo', addresses: ['bravo:1'] }] })
  scene.greet('charlie', 'delta')
  scene.own.setListed(
    0,
    ['charlie', 'echo'].map((name) => ({ name, addresses: ['new:1'] })),
  )
  t.deepEqual(scene.members, ['charlie', 'delta', 'echo'])
  t.deepEqual(scene.events.slice(2), [
    'member-forgotten bravo',
    'member-changed charlie',
    'member-joined echo',
  ])
  scene.own.setListed(0, [])
  t.deepEqual(scene.members, ['charlie', 'delta'], 'charlie runs')
})

test('M6: a member whose line was deleted while it ran is forgotten at its death', (t) => {
  const listed = ['bravo', 'charlie'].map((name) => ({ name, addresses: [`${name}:1`] }))
  const scene = new Scene({ listed })
  scene.greet('bravo', 'charlie', 'delta')
  scene.own.setListed(0, [])
  scene.own.setListed(0, listed.slice(1))
  for (const name of scene.members) scene.own.stateChanged(0, name, 'dead')
  scene.pass(1)
  t.deepEqual(scene.members, ['charlie', 'delta'])
})

test('M2: the hash covers this node and the members that are alive or suspect', (t) => {
  const scene = new Scene()
  scene.greet('bravo', 'charlie')
  const all = scene.own.hash
  t.is(all, hashWith(cardOf('charlie'), cardOf('bravo')))
  scene.own.stateChanged(0, 'bravo', 'suspect')
  t.is(scene.own.hash, all)
  scene.own.stateChanged(0, 'bravo', 'dead')
  t.is(scene.own.hash, hashWith(cardOf('charlie')))
  scene.own.stateChanged(0, 'bravo', 'alive')
  t.is(scene.own.hash, all)
  scene.own.updated(0, cardOf('bravo', { revision: 2 }))
  t.is(scene.own.hash, hashWith(cardOf('charlie'), cardOf('bravo', { revision: 2 })))
  scene.own.change(0, { labels: { zone: 'b' } })
  t.not(scene.own.hash, hashWith(cardOf('charlie'), cardOf('bravo', { revision: 2 })))
})

test('M3: a changed card is sent to all members at once, and its revision rises', (t) => {
  const scene = new Scene()
  scene.greet('bravo', 'charlie')
  scene.own.change(0, { labels: { zone: 'b' }, announced: { verbs: ['resize'] } })
  t.like(scene.own.self, { revision: 2, labels: { zone: 'b' }, announced: { verbs: ['resize'] } })
  t.deepEqual(
    scene.sent.map(({ to }) => to),
    ['bravo', 'charlie'],
  )
  const [first] = scene.sent
  if (first?.message.kind !== 'card') return t.fail()
  t.deepEqual(decodeMetadata(first.message.card), { ...scene.own.self, pattern: undefined })
})

test('M3: a change that makes the card too large throws, and changes nothing', (t) => {
  const scene = new Scene()
  const { self, hash } = scene.own
  t.throws(() => scene.own.change(0, { labels: { text: 'x'.repeat(20_000) } }), {
    message: /Use fewer or shorter/,
  })
  t.is(scene.own.self, self)
  t.is(scene.own.hash, hash)
})

test('M3: only a newer card of the same incarnation replaces the card of a member', (t) => {
  const scene = new Scene()
  const labels = { zone: 'b' }
  scene.own.greeted(0, cardOf('bravo', { revision: 5 }))
  scene.own.updated(0, cardOf('bravo', { revision: 4, labels }))
  scene.own.updated(0, cardOf('bravo', { revision: 6, labels, incarnation: 2 as Incarnation }))
  scene.own.updated(0, cardOf('charlie', { labels }))
  t.deepEqual(scene.own.members.get('bravo')?.card, cardOf('bravo', { revision: 5 }))
  t.deepEqual(scene.members, ['bravo'])
  scene.own.updated(0, cardOf('bravo', { revision: 6, labels }))
  t.deepEqual(scene.own.members.get('bravo')?.card?.labels, labels)
})

/** A node that has known its members for a while, with a member whose hash differs from now on. */
function settled(...names: string[]): Scene {
  const scene = new Scene()
  scene.greet(...names)
  scene.pass(MINUTE_MS)
  scene.sent.length = 0
  return scene
}

/** Heartbeats each 500 ms with these hashes. */
function heartbeats(scene: Scene, ms: number, hashes: Readonly<Record<string, number>>): void {
  for (let passed = 0; passed < ms; passed += 500) {
    for (const [name, hash] of Object.entries(hashes)) scene.own.heardHash(scene.now, name, hash)
    scene.pass(500)
  }
}

test('M3: a peer whose hash has differed for 2 s is asked for its list, and not before', (t) => {
  const scene = settled('bravo', 'charlie')
  heartbeats(scene, 2000, { bravo: 1, charlie: scene.own.hash })
  t.deepEqual(scene.asked(), [])
  heartbeats(scene, 500, { bravo: 1, charlie: scene.own.hash })
  t.deepEqual(scene.asked(), ['bravo'])
  const equal = settled('bravo')
  heartbeats(equal, 1500, { bravo: 1 })
  heartbeats(equal, MINUTE_MS, { bravo: equal.own.hash })
  t.deepEqual(equal.asked(), [])
})

test('M3: there is one exchange at a time, and the peer that has waited longest is the first', (t) => {
  const scene = settled('bravo', 'charlie', 'delta')
  heartbeats(scene, 500, { charlie: 1 })
  heartbeats(scene, 2500, { delta: 1, charlie: 1, bravo: 1 })
  t.deepEqual(scene.asked(), ['charlie'])
  scene.list('charlie')
  scene.pass(1999)
  t.deepEqual(scene.asked(), [])
  scene.pass(1)
  t.deepEqual(scene.asked(), ['delta'])
  // Its answer is lost.
  scene.pass(3000 + 4000)
  t.deepEqual(scene.asked(), ['bravo'])
})

test('M3: the pause doubles up to a minute while lists bring nothing new, and ends with a change', (t) => {
  const scene = settled('bravo')
  const askedAt: number[] = []
  const run = (ms: number, hash: number): void => {
    for (const end = scene.now + ms; scene.now < end; ) {
      heartbeats(scene, 500, { bravo: hash })
      if (scene.asked().length === 0) continue
      askedAt.push(scene.now)
      scene.list('bravo')
    }
  }
  run(10 * MINUTE_MS, 1)
  const pauses = askedAt.slice(1).map((at, index) => at - (askedAt[index] ?? 0))
  t.deepEqual(
    pauses.slice(0, 6).map((ms) => Math.round(ms / 1000)),
    [2, 4, 8, 16, 32, 60],
  )
  t.true(pauses.slice(5).every((ms) => ms >= 60_000 && ms <= 61_000))
  askedAt.length = 0
  run(5000, 2)
  t.true(askedAt.length > 0, 'the hash of the peer changed')
})

test('M3: a list has the own card and the cards of members that are alive now', (t) => {
  const scene = new Scene()
  scene.greet('asker', 'bravo', 'charlie', 'delta')
  scene.own.stateChanged(0, 'charlie', 'dead')
  scene.own.stateChanged(0, 'delta', 'suspect')
  scene.list('bravo', cardOf('echo'))
  scene.own.listAsked(0, 'asker')
  const [{ to, message } = { to: '', message: undefined }] = scene.sent
  if (message?.kind !== 'list') return t.fail()
  t.is(to, 'asker')
  t.true(message.isLast)
  t.deepEqual(
    message.cards.map((card) => (decodeMetadata(card) as NodeMetadata).name),
    ['own', 'bravo'],
  )
})

test('M3: a lost change of a card is repaired by its owner, which is asked next', (t) => {
  const scene = settled('bravo', 'charlie', 'delta')
  const changed = cardOf('delta', { revision: 2, labels: { zone: 'b' } })
  const all = { bravo: 1, charlie: 1, delta: 1 }
  heartbeats(scene, 2500, all)
  t.deepEqual(scene.asked(), ['bravo'])
  scene.list('bravo', changed)
  t.is(scene.own.members.get('delta')?.card?.revision, 1, 'it is secondhand')
  heartbeats(scene, 2500, all)
  t.deepEqual(scene.asked(), ['delta'])
  scene.list('delta', changed)
  t.is(scene.own.members.get('delta')?.card?.revision, 2)
})

test('M3: a dead peer is not asked', (t) => {
  const scene = settled('bravo', 'charlie')
  heartbeats(scene, 2500, { bravo: 1, charlie: 1 })
  t.deepEqual(scene.asked(), ['bravo'])
  scene.own.stateChanged(scene.now, 'charlie', 'dead')
  scene.pass(MINUTE_MS)
  t.deepEqual(scene.asked(), [])
})

test('M3: in its first 3 s, a node asks for lists twice a second while others know more', (t) => {
  const scene = new Scene({ seeds: ['bravo:1'] })
  scene.pass(MINUTE_MS)
  scene.greet('bravo')
  scene.pass(0)
  t.deepEqual(scene.asked(), ['bravo'], 'at once')
  scene.list('bravo')
  scene.pass(3000)
  t.true(scene.asked().length >= 5)
  scene.pass(MINUTE_MS)
  t.deepEqual(scene.asked(), [])
})

test('M4: introduced nodes are dialed in random order, 8 at a time', (t) => {
  const scene = new Scene()
  scene.greet('bravo')
  const names = Array.from({ length: 100 }, (_, index) => `node-${index}`)
  scene.list('bravo', ...names.map((name) => cardOf(name)))
  scene.pass(0)
  t.is(scene.dials.length, 8)
  t.notDeepEqual(
    scene.dials.map(({ expects }) => expects),
    names.slice(0, 8),
  )
  t.like(scene.dials[0], { kind: 'introduced', addresses: [`${scene.dials[0]?.expects}:1`] })
  const answer = (contact: Contact) => scene.own.greeted(0, cardOf(contact.expects), contact)
  for (const contact of scene.dials.slice(0, 5)) answer(contact)
  scene.pass(0)
  t.is(scene.dials.length, 8 + 5)
  for (const contact of scene.dials.slice(5, 7)) scene.own.unreachable(0, contact, 'no answer')
  scene.pass(0)
  t.is(scene.dials.length, 8 + 5 + 2)
})

test('M4: an introduced node is dialed after 1, 2, 4, 8 and each 10 s, with the reason for people', (t) => {
  const scene = new Scene()
  scene.greet('bravo')
  scene.list('bravo', cardOf('charlie'))
  const dialedAt: number[] = []
  for (scene.pass(0); scene.now < 40_000; scene.pass(1000)) {
    for (const contact of scene.dials.splice(0)) {
      dialedAt.push(scene.now)
      scene.own.unreachable(scene.now, contact, 'refused')
    }
  }
  t.deepEqual(dialedAt, [0, 1000, 3000, 7000, 15_000, 25_000, 35_000])
  t.like(scene.own.introduced.get('charlie'), { by: 'bravo', problem: 'refused' })
})

test('M4: when the address of an introduced node leads to this node, users can see it', (t) => {
  const scene = new Scene()
  scene.greet('bravo')
  scene.list('bravo', cardOf('charlie'))
  scene.pass(0)
  scene.own.reachedSelf(0, scene.dials[0] as Contact)
  t.is(scene.own.introduced.get('charlie')?.problem, 'leads to this node itself')
})

test('M4: an introduced node is dropped 2 minutes after the last list that named it', (t) => {
  const scene = new Scene()
  const refuseFor = (ms: number): void => {
    for (const end = scene.now + ms; scene.now < end; scene.pass(1000)) {
      for (const contact of scene.dials.splice(0)) scene.own.unreachable(scene.now, contact, 'refused')
    }
  }
  scene.greet('bravo')
  scene.list('bravo', cardOf('charlie'))
  refuseFor(100_000)
  scene.list('bravo', cardOf('charlie'))
  refuseFor(119_000)
  t.deepEqual(scene.introduced, ['charlie'])
  refuseFor(11_000)
  t.deepEqual(scene.introduced, [])
})

test('M4: a dial that is not needed any more is hung up, and its late answer changes nothing', (t) => {
  const scene = new Scene()
  scene.greet('bravo')
  scene.list('bravo', cardOf('charlie'))
  scene.pass(0)
  const [contact] = scene.dials as [Contact]
  scene.greet('charlie')
  t.deepEqual(scene.hungUp, [contact])
  scene.own.unreachable(0, contact, 'closed')
  scene.own.greeted(0, cardOf('charlie'), contact)
  t.deepEqual(scene.introduced, [])
  t.deepEqual(scene.events, ['member-joined bravo', 'member-joined charlie'])
})

test('M4: a member in a list is dialed only as another incarnation at another address', (t) => {
  const scene = new Scene()
  scene.greet('bravo', 'charlie')
  const incarnation = 2 as Incarnation
  scene.list('bravo', cardOf('charlie'), cardOf('own', { incarnation }), cardOf('charlie', { incarnation }))
  scene.pass(0)
  t.deepEqual(scene.dialed(), [])
  scene.list('bravo', cardOf('charlie', { incarnation, addresses: ['moved:1'] }))
  scene.list('bravo', cardOf('own', { incarnation, addresses: ['twin:1'] }))
  scene.pass(0)
  t.deepEqual(scene.dialed(), ['moved:1', 'twin:1'])
  t.deepEqual(scene.members, ['bravo', 'charlie'])
})

test('M4: a node knows when it has met or tried everybody on the first list', (t) => {
  const scene = new Scene()
  t.is(scene.own.discovery.state, 'complete', 'it has nobody to look for')
  scene.greet('bravo')
  t.is(scene.own.discovery.state, 'meeting')
  scene.list('bravo', cardOf('charlie'))
  scene.pass(0)
  t.is(scene.own.discovery.state, 'meeting')
  scene.own.unreachable(0, scene.dials[0] as Contact, 'refused')
  t.is(scene.own.discovery.state, 'complete')
  const second = new Scene()
  second.greet('bravo')
  second.own.heardHash(0, 'bravo', second.own.hash)
  t.is(second.own.discovery.state, 'complete', 'bravo knows nobody else, and need not send a list')
})

test('discovery: a failed seed, a missing listed member and an open LAN search mean searching', (t) => {
  const seeded = new Scene({ seeds: ['seed:1'] })
  t.is(seeded.own.discovery.state, 'meeting')
  seeded.pass(0)
  seeded.own.unreachable(0, seeded.dials[0], 'refused')
  t.is(seeded.own.discovery.state, 'searching')

  const listed = new Scene({ listed: [{ name: 'bravo', addresses: ['bravo:1'] }] })
  listed.missing.add('bravo')
  t.like(listed.own.discovery, { state: 'searching', missing: ['bravo'] })
  listed.missing.clear()
  t.is(listed.own.discovery.state, 'complete')

  let hasLooked = false
  const { discovery } = new Scene({ hasLooked: () => hasLooked }).own
  t.is(discovery.state, 'searching')
  hasLooked = true
  t.is(discovery.state, 'complete')
})

test('discovery: one seed makes a node ready, but it is complete only with the outcome of each', (t) => {
  const scene = new Scene({ seeds: ['seed:1', 'silent:1'] })
  scene.pass(0)
  scene.own.greeted(0, cardOf('seed'), scene.dials[0])
  scene.list('seed')
  t.like(scene.own.discovery, { state: 'meeting', isReady: true })
  scene.own.unreachable(0, scene.dials[1], 'no answer')
  t.is(scene.own.discovery.state, 'complete')
})

/** A newcomer and a seed have greeted, and only the newcomer has sent its list. */
function besideNewcomer(): Scene {
  const scene = new Scene({ seeds: ['seed:1'] })
  scene.pass(0)
  scene.greet('newcomer')
  scene.own.heardHash(0, 'newcomer', scene.own.hash)
  scene.own.greeted(0, cardOf('seed'), scene.dials[0])
  scene.list('newcomer')
  return scene
}

test('M4: the hash and the list of another newcomer do not replace the list of a seed', (t) => {
  const scene = besideNewcomer()
  scene.pass(100)
  t.is(scene.own.discovery.state, 'meeting')
  t.is(scene.sent.filter(({ to, message }) => to === 'seed' && message.kind === 'ask-list').length, 3)
  scene.list('seed')
  t.is(scene.own.discovery.state, 'complete')
})

test('M4: a node awaits the list of a seed until its death, and for 3 s at most', (t) => {
  for (const end of [(scene) => scene.own.stateChanged(0, 'seed', 'dead'), (scene) => scene.pass(3000)]) {
    const scene = besideNewcomer()
    t.is(scene.own.discovery.state, 'meeting')
    end(scene)
    t.is(scene.own.discovery.state, 'complete')
  }
})

test('M6: a member that says goodbye leaves at once, unless it is in the peers file', (t) => {
  const scene = new Scene({ listed: [{ name: 'charlie', addresses: ['charlie:1'] }] })
  scene.greet('bravo', 'charlie')
  for (const name of ['bravo', 'charlie']) scene.own.stateChanged(0, name, 'left')
  t.deepEqual(scene.members, ['charlie'])
  t.is(scene.own.members.get('charlie')?.state, 'left')
  t.is(scene.events.at(-1), 'member-forgotten bravo')
})

test('M6: a dead member is forgotten 10 minutes after it was last heard or in a list', (t) => {
  const scene = new Scene({ listed: [{ name: 'listed', addresses: ['listed:1'] }] })
  scene.greet('bravo', 'charlie', 'delta', 'listed')
  for (const name of ['charlie', 'delta', 'listed']) scene.own.stateChanged(scene.now, name, 'dead')
  scene.pass(5 * MINUTE_MS)
  scene.list('bravo', cardOf('delta'))
  scene.pass(5 * MINUTE_MS - 1)
  t.deepEqual(scene.members, ['listed', 'bravo', 'charlie', 'delta'])
  scene.pass(1)
  t.deepEqual(scene.members, ['listed', 'bravo', 'delta'])
  scene.own.stateChanged(scene.now, 'delta', 'alive')
  scene.pass(20 * MINUTE_MS)
  t.deepEqual(scene.members, ['listed', 'bravo', 'delta'])
})

test('M6: a user can remove a dead member at once, but none that runs or is in the peers file', (t) => {
  const scene = new Scene({ listed: [{ name: 'listed', addresses: ['listed:1'] }] })
  scene.greet('bravo', 'charlie')
  scene.own.stateChanged(0, 'charlie', 'dead')
  t.is(scene.own.forget(0, 'charlie'), undefined)
  t.is(scene.own.forget(0, 'nobody'), undefined)
  t.is(scene.own.forget(0, 'bravo'), '"bravo" is alive: end its process first')
  t.is(scene.own.forget(0, 'listed'), '"listed" is in the peers file: remove it there')
  t.deepEqual(scene.members, ['listed', 'bravo'])
})

/** How often each address is dialed in this time, when nobody answers. */
function refusedDials(scene: Scene, ms: number): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const end = scene.now + ms; scene.now < end; scene.pass(100)) {
    for (const contact of scene.dials.splice(0)) {
      for (const address of contact.addresses) counts[address] = (counts[address] ?? 0) + 1
      scene.own.unreachable(scene.now, contact, 'refused')
    }
  }
  return counts
}

test('M7: a node that is alone dials all seeds at once, and then one each 0.5 to 1 s', (t) => {
  const scene = new Scene({ seeds: ['10.0.0.1:1', '10.0.0.2:1', '10.0.0.3:1'] })
  scene.pass(0)
  t.is(scene.dials.length, 3)
  const counts = Object.values(refusedDials(scene, MINUTE_MS))
  const total = counts.reduce((sum, count) => sum + count, 0)
  t.true(total >= 60 && total <= 123, `${total}`)
  t.is(counts.length, 3)
  t.true(Math.max(...counts) - Math.min(...counts) <= 1, 'in turn')
  t.is(scene.own.seeds[0]?.problem, 'refused')
})

test('M7: a node with members dials only where no live member is known, at its share of the rate', (t) => {
  const scene = new Scene({ seeds: ['10.0.0.1:1', '10.0.0.2:1', '10.0.0.3:1'] })
  scene.pass(0)
  const [first, second] = scene.dials.splice(0, 3) as [Contact, Contact]
  scene.own.greeted(0, cardOf('bravo'), first)
  scene.own.greeted(0, cardOf('charlie', { addresses: ['10.0.0.3:1'] }))
  scene.own.unreachable(0, second, 'refused')
  t.like(scene.own.seeds[0], { address: '10.0.0.1:1', answeredBy: 'bravo' })
  const counts = refusedDials(scene, 10 * MINUTE_MS)
  t.deepEqual(Object.keys(counts), ['10.0.0.2:1'])
  // Each of three nodes dials every 1.5 to 3 s.
  t.true(counts['10.0.0.2:1'] >= 200 && counts['10.0.0.2:1'] <= 400)
})

for (const [where, members, isOnOneMachine] of [
  ['in a mesh of 50', 49, false],
  ['among the guessed ports of one machine', 2, true],
])
  test(`M7: ${where}, a node dials a vacant seed each 15 to 30 s`, (t) => {
    const scene = new Scene({ seeds: ['10.0.0.1:1'], isOnOneMachine })
    scene.greet(...Array.from({ length: members }, (_, index) => `member-${index}`))
    const count = refusedDials(scene, 10 * MINUTE_MS)['10.0.0.1:1']
    t.true(count >= 20 && count <= 41, `${count}`)
  })

test('M7: beside a vacant seed, a host name and a former member keep their slow rate', (t) => {
  const scene = new Scene({ seeds: ['workers:1', '10.0.0.1:1'], forgetMs: 0 })
  scene.greet('bravo', 'gone')
  scene.own.stateChanged(0, 'gone', 'dead')
  const times = { 'workers:1': [], '10.0.0.1:1': [], 'gone:1': [] }
  while (scene.now < 10 * MINUTE_MS) {
    scene.pass(100)
    for (const contact of scene.dials.splice(0)) {
      times[contact.addresses[0]].push(scene.now)
      if (contact.addresses[0] === 'workers:1') scene.own.greeted(scene.now, cardOf('bravo'), contact)
      else scene.own.unreachable(scene.now, contact, 'refused')
    }
  }
  for (const slow of [times['workers:1'], times['gone:1']]) t.true(slow.length >= 10 && slow.length <= 21)
  const vacant = times['10.0.0.1:1']
  t.true(vacant.length >= 300 && vacant.every((at, index) => at - (vacant[index - 1] ?? 0) <= 2100))
})

test('M7: a node that loses its last live member dials a seed within a second', (t) => {
  const scene = new Scene({ seeds: ['10.0.0.1:1'] })
  scene.pass(0)
  scene.own.greeted(0, cardOf('bravo'), scene.dials.pop() as Contact)
  scene.pass(1000)
  scene.own.stateChanged(scene.now, 'bravo', 'dead')
  scene.pass(1000)
  t.deepEqual(scene.dialed(), ['10.0.0.1:1'])
})

test('M7: of a forgotten member, only addresses without a live member are dialed', (t) => {
  const scene = new Scene()
  scene.own.greeted(0, cardOf('bravo', { addresses: ['old:1', 'taken:1'] }))
  scene.own.stateChanged(0, 'bravo', 'left')
  scene.own.greeted(0, cardOf('charlie', { addresses: ['taken:1'] }))
  scene.pass(MINUTE_MS)
  t.deepEqual(scene.dialed(), ['old:1'])
})

test('M7: a host name is always dialed again, because it stands for several addresses', (t) => {
  const scene = new Scene({ seeds: ['workers.default.svc:1'] })
  scene.pass(0)
  scene.own.greeted(0, cardOf('bravo'), scene.dials.pop() as Contact)
  t.true((refusedDials(scene, 10 * MINUTE_MS)['workers.default.svc:1'] ?? 0) >= 20)
})

test('M7: a seed that leads to this node itself is not dialed again for 10 s', (t) => {
  const scene = new Scene({ seeds: ['10.0.0.1:1'] })
  scene.pass(0)
  scene.own.reachedSelf(0, scene.dials.pop() as Contact)
  scene.pass(9999)
  t.deepEqual(scene.dialed(), [])
  scene.pass(1001)
  t.deepEqual(scene.dialed(), ['10.0.0.1:1'])
  t.is(scene.own.seeds[0]?.answeredBy, 'own')
})

test('D1: an address that is learned while the node runs is dialed at once, and then like a seed for 2 minutes', (t) => {
  const scene = new Scene({ seeds: ['10.0.0.1:1'] })
  scene.pass(0)
  scene.own.unreachable(0, scene.dials.pop() as Contact, 'refused')
  scene.pass(100)
  scene.own.learn(scene.now, '10.0.0.2:1', 'lan')
  scene.pass(0)
  t.deepEqual(scene.dialed(), ['10.0.0.2:1'])
  t.like(scene.own.seeds.at(-1), { address: '10.0.0.2:1', source: 'lan' })
  scene.own.learn(scene.now, '10.0.0.1:1', 'lan')
  scene.pass(2 * MINUTE_MS + 1000)
  t.deepEqual(
    scene.own.seeds.map(({ address, source }) => [address, source]),
    [['10.0.0.1:1', 'settings']],
  )
})

test('D3: ten thousand learned addresses cause a bounded number of dials, and the right one is found', (t) => {
  for (const isAlone of [true, false]) {
    const scene = new Scene()
    if (!isAlone) scene.greet('bravo')
    let dials = 0
    for (let index = 0; index < 10_000; index += 1) {
      scene.own.learn(scene.now, `10.1.${index >> 8}.${index & 255}:1`, 'lan')
      scene.pass(6)
      dials += scene.dials.length
      for (const contact of scene.dials.splice(0)) scene.own.unreachable(scene.now, contact, 'refused')
    }
    t.true(dials > 50 && dials <= (isAlone ? 601 : 61), `${dials} in a minute`)
    t.is(scene.own.seeds.length, 64)
    scene.own.learn(scene.now, '10.0.0.9:1', 'lan')
    scene.pass(MINUTE_MS + 10_000)
    t.true(scene.dialed().includes('10.0.0.9:1'))
  }
})

test('M7: the addresses of a forgotten member are dialed for a day, in turn with the seeds', (t) => {
  const scene = new Scene({ seeds: ['10.0.0.1:1'], forgetMs: 0 })
  scene.pass(0)
  scene.own.greeted(0, cardOf('worker-7f3a', { pattern: 'worker-*' }))
  scene.own.stateChanged(0, 'worker-7f3a', 'dead')
  scene.own.unreachable(0, scene.dials.pop() as Contact, 'refused')
  scene.pass(2000)
  t.like(
    scene.dials.find(({ kind }) => kind === 'remembered'),
    { addresses: ['worker-7f3a:1'], expects: 'worker-*' },
  )
  for (const contact of scene.dials.splice(0)) scene.own.unreachable(scene.now, contact, 'refused')
  const counts = refusedDials(scene, MINUTE_MS)
  t.true(Math.abs((counts['worker-7f3a:1'] ?? 0) - (counts['10.0.0.1:1'] ?? 0)) <= 1)
  scene.now += 24 * 60 * MINUTE_MS
  t.deepEqual(Object.keys(refusedDials(scene, MINUTE_MS)), ['10.0.0.1:1'])
})

/** "own" has `count` live members, and these have left. */
function sceneAfterGoodbyes(count: number, ...left: NodeMetadata[]): Scene {
  const scene = new Scene({ seeds: ['hub:1'] })
  scene.greet(...Array.from({ length: count }, (_, index) => `member-${index}`))
  for (const card of left) scene.own.greeted(0, card)
  for (const { name } of left) scene.own.stateChanged(0, name, 'left')
  refusedDials(scene, 5000)
  return scene
}

/** The addresses that are dialed in the next seconds. Each dial fails with `problem`. */
function failedDials(scene: Scene, seconds: number, problem = 'refused'): string[] {
  return Array.from({ length: seconds }).flatMap(() => {
    scene.pass(1000)
    for (const contact of scene.dials) scene.own.unreachable(scene.now, contact, problem)
    return scene.dialed()
  })
}

test('M7: members that left are dialed each second for 5 minutes, and workers share one dial', (t) => {
  const workers = Array.from({ length: 200 }, (_, index) =>
    cardOf(`worker-${index}`, { pattern: 'worker-*' }),
  )
  const scene = sceneAfterGoodbyes(2, ...workers, cardOf('hub'), cardOf('named'))
  for (let second = 0; second < 290; second += 1) {
    const dialed = failedDials(scene, 1)
    t.true(dialed.includes('hub:1') && dialed.includes('named:1') && dialed.length <= 5, `${dialed}`)
  }
  failedDials(scene, 10)
  // From now on, only the seed is dialed often.
  t.true(failedDials(scene, 60).filter((address) => address !== 'hub:1').length <= 4)
})

test('M7: in a large mesh, each node takes only its share of the dials to a member that left', (t) => {
  const { length } = failedDials(sceneAfterGoodbyes(99, cardOf('hub')), 280)
  t.true(length > 15 && length < 50, `${length}`)
})

test('M7: the address of a member that left is rarely dialed while a stranger answers there', (t) => {
  for (const problem of ['wrong-node: This is "other"', 'network: This is "other"', 'no handshake'])
    t.true(failedDials(sceneAfterGoodbyes(2, cardOf('named')), 60, problem).length <= 5)
})

test('M7: 256 nodes are remembered, and not those that a user removed', (t) => {
  const scene = new Scene()
  for (let index = 0; index < 300; index += 1) {
    scene.greet(`node-${index}`)
    scene.own.stateChanged(scene.now, `node-${index}`, 'left')
    scene.now += 1
  }
  scene.greet('removed')
  scene.own.stateChanged(scene.now, 'removed', 'dead')
  scene.own.forget(scene.now, 'removed')
  const dialed = Object.keys(refusedDials(scene, 10 * MINUTE_MS))
  t.is(dialed.length, 256)
  t.false(dialed.includes('removed:1') || dialed.includes('node-43:1'))
})

test('M9, M10: there are at most 4,096 members and 1,024 introduced nodes; the rest is ignored', (t) => {
  const scene = new Scene()
  for (let index = 0; index < 4100; index += 1) scene.greet(`node-${index}`)
  t.is(scene.own.members.size, 4096)
  scene.list('node-0', ...Array.from({ length: 1030 }, (_, index) => cardOf(`more-${index}`)))
  t.is(scene.own.introduced.size, 1024)
})

test('M10: a list is sent in parts of less than 64 KiB', (t) => {
  const scene = new Scene()
  for (let index = 0; index < 30; index += 1) {
    scene.own.greeted(0, cardOf(`node-${index}`, { labels: { text: 'x'.repeat(index * 500) } }))
  }
  scene.own.listAsked(0, 'node-0')
  const parts = scene.sent.flatMap(({ message }) => (message.kind === 'list' ? [message] : []))
  t.deepEqual(
    parts.map(({ isLast }) => isLast),
    [...Array(parts.length - 1).fill(false), true],
  )
  t.is(parts.flatMap(({ cards }) => cards).length, 30)
  for (const { cards } of parts) t.true(cards.reduce((sum, card) => sum + card.length + 5, 0) < 64 * 1024)
})

test('M10: malformed cards, and lists of strangers, are ignored', (t) => {
  const scene = new Scene()
  scene.greet('bravo')
  const good = encodeMetadata(cardOf('charlie'))
  scene.own.listed(0, 'stranger', [good], true)
  t.deepEqual(scene.introduced, [])
  scene.own.listed(0, 'bravo', [new Uint8Array(3), good, good.subarray(1)], true)
  t.deepEqual(scene.introduced, ['charlie'])
})

for (const state of ['left', 'dead'] as const) {
  test(`M7: a seed whose member with a generated name is ${state} is dialed each second for 5 minutes`, (t) => {
    const scene = new Scene({ seeds: ['10.0.0.1:1'] })
    scene.pass(0)
    scene.own.greeted(0, cardOf('seed-7f3a', { pattern: 'seed-*' }), scene.dials.pop())
    scene.greet('bravo')
    scene.pass(2000)
    scene.own.stateChanged(scene.now, 'seed-7f3a', state)
    t.is(refusedDials(scene, 3500)['10.0.0.1:1'], 3)
    refusedDials(scene, 5 * MINUTE_MS)
    // Afterwards it is a vacant seed, which each of the two nodes dials every 1 to 2 s.
    const count = refusedDials(scene, MINUTE_MS)['10.0.0.1:1']
    t.true(count >= 30 && count <= 50, `${count}`)
  })
}
