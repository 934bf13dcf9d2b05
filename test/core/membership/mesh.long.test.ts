/**
 * What the membership promises for a whole mesh, in a model network of many machines. Each test plays five
 * seeds.
 */

import test from 'ava'
import type { Incarnation } from '../../../src/base/ids.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { encodeMetadata } from '../../../src/core/membership/metadata.ts'
import { type Machine, Network } from './model.ts'

const FORGET_MS = 60_000

/**
 * Between 8 and 40 machines that start within half a second, with delays and loss by chance; all know the
 * first.
 */
function startMesh(seed: number, size?: number): Network {
  const random = seededRandom(seed)
  const network = new Network({
    seed,
    forgetMs: FORGET_MS,
    delayMs: 1 + random.below(10),
    loss: random.next() * 0.05,
  })
  for (let count = size ?? 8 + random.below(33); count > 0; count -= 1) {
    network.start(`node-${count}`, ['node-1:1'])
    network.run(random.below(20))
  }
  return network
}

function forEachSeed(check: (network: Network, seed: number) => void): void {
  for (let seed = 1; seed <= 5; seed += 1) check(startMesh(seed), seed)
}

const names = (machines: readonly Machine[]) => machines.map((machine) => machine.name).sort()
const members = (machine: Machine) => [...machine.membership.members.keys(), machine.name].sort()

test('nodes that start together with one seed form a full mesh within 2 s', (t) => {
  forEachSeed((network, seed) => {
    t.true(network.runUntil(() => network.isComplete, 2000) < 2000, `seed ${seed}`)
    for (const machine of network.running) t.deepEqual(members(machine), names(network.running))
  })
})

test('M3: a stable mesh sends only heartbeats and no member lists for a minute', (t) => {
  forEachSeed((network) => {
    network.run(10_000)
    network.resetCounts()
    network.run(60_000)
    t.like(network.counts, { messages: 0, lists: 0 })
    t.true(network.counts.heartbeatBytes > 0)
  })
})

test('M3: changed node metadata reaches all members, even if half of the updates are lost', (t) => {
  forEachSeed((network, seed) => {
    network.run(10_000)
    const [changed] = network.running as [Machine]
    network.options.loss = 0.5
    changed.membership.change(network.now, { labels: { zone: 'b' } })
    network.options.loss = 0
    const others = network.running.filter((machine) => machine !== changed)
    const zones = () =>
      others.map(({ membership }) => membership.members.get(changed.name)?.card?.labels.zone)
    network.run(20)
    t.true(zones().includes('a') && zones().includes('b'), `seed ${seed}`)
    t.true(network.runUntil(() => zones().every((zone) => zone === 'b'), 15_000) < 15_000, `seed ${seed}`)
  })
})

test('M3: two members that cannot reach each other cause few member list syncs, even while metadata changes', (t) => {
  const network = startMesh(1, 10)
  network.options.loss = 0
  network.run(10_000)
  const [one, other, busy] = network.running as [Machine, Machine, Machine]
  one.blocked.add(other)
  other.blocked.add(one)
  network.run(2 * 60_000)
  network.resetCounts()
  for (let second = 0; second < 120; second += 1) {
    busy.membership.change(network.now, { announced: { load: second } })
    network.run(1000)
  }
  t.true(network.counts.lists / network.running.length < 5, `${network.counts.lists} lists in two minutes`)
  t.false(one.alive.includes(other.name))
})

test('M6: killed or stopped nodes are forgotten by all members, and do not reappear', (t) => {
  forEachSeed((network, seed) => {
    network.run(10_000)
    // The seed is the last one that started, and it is among them.
    const ended = network.running.filter((_, index, all) => index % 3 === 0 || index === all.length - 1)
    for (const [index, machine] of ended.entries()) {
      if (index % 2 === 0) network.kill(machine)
      else network.stop(machine)
      network.run(700)
    }
    const isForgotten = () =>
      network.running.every((machine) => members(machine).length === network.running.length)
    t.true(network.runUntil(isForgotten, FORGET_MS + 10_000) > FORGET_MS - 10_000, `seed ${seed}`)
    for (let minute = 0; minute < 5; minute += 1) {
      t.true(isForgotten(), `seed ${seed}`)
      network.run(60_000)
    }
    network.start('newcomer', [`${network.running[0]?.name}:1`])
    t.true(network.runUntil(() => network.isComplete, 2000) < 2000, `seed ${seed}`)
  })
})

test('M7: a partition heals although both sides have forgotten each other', (t) => {
  forEachSeed((network, seed) => {
    network.run(10_000)
    const all = network.running
    for (const machine of all.slice(all.length / 2)) machine.side = 1
    network.run(FORGET_MS + 30_000)
    for (const machine of all) {
      t.deepEqual(members(machine), names(all.filter(({ side }) => side === machine.side)), `seed ${seed}`)
    }
    for (const machine of all) machine.side = 0
    t.true(network.runUntil(() => network.isComplete, 30_000) < 30_000, `seed ${seed}`)
  })
})

test('M7: a restarted member rejoins the mesh although its only seed is permanently gone', (t) => {
  forEachSeed((network, seed) => {
    network.run(10_000)
    const [restarted, ...others] = network.running as [Machine, ...Machine[]]
    network.stop(others.pop() as Machine)
    network.stop(restarted)
    network.run(5000)
    network.start(restarted.name, ['node-1:1'])
    t.true(network.runUntil(() => network.isComplete, 60_000) < 60_000, `seed ${seed}`)
  })
})

test('M7: two separately started meshes merge when a seed of one of them joins the other', (t) => {
  forEachSeed((network, seed) => {
    for (let count = 0; count < 5; count += 1) network.start(`other-${count}`, ['other-0:1', 'bridge:1'])
    network.run(60_000)
    t.false(network.isComplete)
    network.start('bridge', ['node-1:1'])
    t.true(network.runUntil(() => network.isComplete, 30_000) < 30_000, `seed ${seed}`)
  })
})

test('M1, M10: a member list with 10,000 fake nodes adds no member and causes a bounded number of dials', (t) => {
  const network = startMesh(1, 6)
  network.run(10_000)
  const real = network.running
  const [liar] = real as [Machine]
  liar.invented = Array.from({ length: 10_000 }, (_, index) =>
    encodeMetadata({
      ...liar.membership.self,
      name: `ghost-${index}`,
      incarnation: (index + 1) as Incarnation,
      // Some of them lead to a machine that runs and has another name.
      addresses: [index % 10 === 0 ? 'node-1:1' : `ghost-${index}:1`],
    }),
  )
  network.resetCounts()
  network.run(20_000)
  const honest = real.filter((machine) => machine !== liar)
  for (const machine of honest) {
    t.deepEqual(members(machine), names(real))
    t.deepEqual(
      [...machine.joined].filter((name) => name.startsWith('ghost')),
      [],
    )
    t.true(machine.membership.introduced.size <= 1024)
    t.true(machine.membership.introduced.size > 900)
  }
  // At 0, 1, 3, 7 and 15 s; the search adds one or two.
  t.true(network.counts.dials <= honest.length * (1024 * 5 + 2), `${network.counts.dials} dials`)
  network.start('newcomer', ['node-2:1'])
  const isKnown = () => real.every((machine) => machine.alive.includes('newcomer'))
  t.true(network.runUntil(isKnown, 5000) < 5000)
})
