/** When nodes ask and answer in the local network: a LAN of machines in virtual time (D3). */

import test from 'ava'
import { seededRandom } from '../../src/base/random.ts'
import { type Announcement, encodeBrowse, type LanPacket, readLanPacket } from '../../src/lan/packet.ts'
import { LanSearch } from '../../src/lan/search.ts'

const MINUTE_MS = 60_000
/** How long a packet travels. */
const DELAY_MS = 1

interface Sent {
  readonly at: number
  readonly by: string
  readonly kind: 'ask' | 'announce'
}

/** A machine that finds others. Machines with the same group know each other. */
class Machine {
  group: string
  readonly found: string[] = []
  readonly search: LanSearch
  readonly self: Announcement
  readonly #lan: Lan

  constructor(lan: Lan, name: string, network: string, group: string) {
    this.#lan = lan
    this.group = group
    const incarnation = lan.machines.length + 1
    const own = { name, network, incarnation, port: 7000, key: '' }
    const lan_ = lan
    const members = (): Machine[] => lan_.machines.filter((other) => other.group === this.group)
    this.self = {
      ...own,
      get hash(): number {
        return members().reduce((sum, other) => sum + other.self.incarnation ** 3, 0)
      },
    }
    const view = {
      self: this.self,
      get isAlone(): boolean {
        return members().length === 1
      },
      liveIncarnation: (other: string) =>
        members().find((member) => member !== this && member.self.name === other)?.self.incarnation,
    }
    this.search = new LanSearch(lan.now, view, lan.random, {
      ask: () => lan.send(this, 'ask', { kind: 'question', networkLabel: network }),
      announce: () => lan.send(this, 'announce', { kind: 'announcement', announcement: { ...this.self } }),
    })
  }

  receive(packet: LanPacket): void {
    const other = this.search.received(this.#lan.now, packet)
    if (other === undefined) return
    this.found.push(other.name)
    // The mesh unites, as after a dial.
    const { group } = this.#lan.machines.find(({ self }) => self.incarnation === other.incarnation) ?? this
    const { group: own } = this
    for (const machine of this.#lan.machines) if (machine.group === own) machine.group = group
  }
}

class Lan {
  now = 0
  readonly random = seededRandom(7)
  readonly machines: Machine[] = []
  readonly sent: Sent[] = []
  readonly #travelling: { readonly at: number; readonly packet: LanPacket }[] = []

  add(name: string, { network = 'home', group = name } = {}): Machine {
    const machine = new Machine(this, name, network, group)
    this.machines.push(machine)
    return machine
  }

  /** Everybody hears it, its sender included. */
  send(by: Machine, kind: Sent['kind'], packet: LanPacket): void {
    this.sent.push({ at: this.now, by: by.self.name, kind })
    this.#travelling.push({ at: this.now + DELAY_MS, packet })
  }

  hear(packet: LanPacket): void {
    for (const machine of this.machines) machine.receive(packet)
  }

  pass(ms: number): void {
    const end = this.now + ms
    for (;;) {
      const due = Math.min(
        ...this.machines.map(({ search }) => search.deadline),
        this.#travelling[0]?.at ?? Number.POSITIVE_INFINITY,
      )
      if (due > end) break
      this.now = Math.max(this.now, due)
      while ((this.#travelling[0]?.at ?? Number.POSITIVE_INFINITY) <= this.now)
        this.hear(this.#travelling.shift()?.packet as LanPacket)
      for (const { search } of this.machines) if (search.deadline <= this.now) search.wake(this.now)
    }
    this.now = end
    // As the owner does every few seconds.
    for (const { search } of this.machines) search.wake(end)
  }

  /** The packets since the last call. */
  packets(): readonly Sent[] {
    return this.sent.splice(0)
  }
}

/** A mesh that has been there for a while. */
function settled(lan: Lan, count: number, group = 'mesh'): void {
  for (let index = 1; index <= count; index += 1) lan.add(`${group}-${index}`, { group })
  lan.pass(2 * MINUTE_MS)
  lan.packets()
}

test('D3: a node without peers queries the LAN immediately, then with exponential backoff from 1 s to 60 s', (t) => {
  const lan = new Lan()
  const { search } = lan.add('alpha')
  t.false(search.hasFirstQueryElapsed)
  lan.pass(4 * MINUTE_MS)
  const asked = lan.packets().filter(({ kind }) => kind === 'ask')
  t.deepEqual(
    asked.map(({ at }) => at / 1000),
    [0, 1, 3, 7, 15, 31, 63, 123, 183],
  )
  t.true(search.hasFirstQueryElapsed)
})

test('D3: a starting node discovers a node that has been alone for 10 minutes within 200 ms', (t) => {
  const lan = new Lan()
  lan.add('alpha')
  lan.pass(10 * MINUTE_MS)
  const bravo = lan.add('bravo')
  lan.pass(200)
  t.deepEqual(bravo.found, ['alpha'])
})

test("D3: a restarted node's query is answered while its previous incarnation still counts as alive", (t) => {
  const lan = new Lan()
  settled(lan, 2)
  const [first, second] = lan.machines as [Machine, Machine]
  const restarted = { ...second.self, incarnation: 99, hash: 99 }
  first.search.received(lan.now, { kind: 'question', networkLabel: 'home' })
  // It hears its own question, and may be the first to answer it.
  t.is(first.search.received(lan.now, { kind: 'announcement', announcement: restarted }), restarted)
  lan.pass(1000)
  t.like(lan.packets(), [{ by: 'mesh-1', kind: 'announce' }])
})

test('D3: at most 4 of 100 members answer the discovery query of a new node', (t) => {
  const lan = new Lan()
  settled(lan, 100)
  const newcomer = lan.add('newcomer')
  lan.pass(1000)
  t.is(newcomer.found.length, 1)
  const answers = lan.packets().filter(({ kind }) => kind === 'announce')
  t.true(answers.length <= 4, `${answers.length}`)
})

test('D3: a stable mesh sends about one discovery packet a minute, with 2 or 100 nodes', (t) => {
  for (const count of [2, 100]) {
    const lan = new Lan()
    settled(lan, count)
    lan.pass(60 * MINUTE_MS)
    const sent = lan.packets()
    t.true(sent.every(({ kind }) => kind === 'announce'))
    t.true(sent.length >= 45 && sent.length <= 85, `${count} nodes: ${sent.length}`)
  }
})

test('D3: two stable meshes with the same network name merge, and a mesh with another name stays separate', (t) => {
  const lan = new Lan()
  settled(lan, 3, 'left')
  settled(lan, 3, 'right')
  const other = lan.add('other', { network: 'work', group: 'work' })
  lan.add('another', { network: 'work', group: 'work' })
  lan.pass(3 * MINUTE_MS)
  const groups = lan.machines.filter(({ self }) => self.network === 'home').map(({ group }) => group)
  t.is(new Set(groups).size, 1)
  t.deepEqual([other.found, other.group], [[], 'work'])
})

test('D3: a node queries the LAN immediately after losing its last peer, and after networkChanged()', (t) => {
  const lan = new Lan()
  settled(lan, 2)
  const [first, second] = lan.machines as [Machine, Machine]
  second.group = 'gone'
  lan.pass(0)
  t.deepEqual(
    lan.packets().map(({ kind }) => kind),
    ['ask', 'ask'],
  )
  lan.machines.splice(1, 1)
  lan.pass(10 * MINUTE_MS)
  lan.packets()
  first.search.networkChanged(lan.now)
  lan.pass(1000)
  t.is(lan.packets().filter(({ kind }) => kind === 'ask').length, 2)
})

test('every node answers a DNS-SD browse query, unless the query lists it as a known answer', (t) => {
  const lan = new Lan()
  settled(lan, 20)
  const browse = readLanPacket(encodeBrowse())
  t.is(browse?.kind, 'browse')
  lan.hear(browse as LanPacket)
  lan.pass(1000)
  t.is(new Set(lan.packets().map(({ by }) => by)).size, 20)
  const known = lan.machines.slice(1).map(({ self }) => `${self.name}--home._zmqnet._tcp.local`)
  lan.hear({ kind: 'browse', names: ['_zmqnet._tcp.local'], known })
  lan.pass(2000)
  t.deepEqual(
    lan.packets().map(({ by }) => by),
    ['mesh-1'],
  )
})

test('a node answers a flood of discovery queries at most once a second', (t) => {
  const lan = new Lan()
  settled(lan, 1)
  for (let index = 0; index < 1000; index += 1) {
    lan.hear({ kind: 'question', networkLabel: 'home' })
    lan.pass(10)
  }
  const answers = lan.packets().filter(({ kind }) => kind === 'announce')
  t.true(answers.length >= 5 && answers.length <= 11, `${answers.length}`)
})

test('two nodes with the same name are not hidden from each other in LAN discovery', (t) => {
  const lan = new Lan()
  const first = lan.add('alpha', { group: 'one' })
  const second = lan.add('alpha', { group: 'two' })
  lan.pass(1000)
  t.true(first.found.length + second.found.length > 0)
})
