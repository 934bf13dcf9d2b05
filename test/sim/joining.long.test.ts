/** Whole nodes that know one seed, and find each other. */

import test from 'ava'
import { type Simulation, simulate } from '../../src/sim/index.ts'

function namesSeenBy(sim: Simulation, name: string): string[] {
  return sim
    .node(name)
    .members()
    .filter(({ state }) => state === 'alive')
    .map((member) => member.name)
    .sort()
}

/** Whether all running nodes are linked with each other. */
function isWhole(sim: Simulation): boolean {
  const up = sim.names.filter((name) => sim.isUp(name))
  return up.every((name) => {
    const peers = sim.node(name).peers()
    return up.every(
      (other) => other === name || peers.some((peer) => peer.name === other && peer.link === 'open'),
    )
  })
}

const SIXTEEN = Array.from({ length: 16 }, (_, index) => `node-${index + 1}`)

test('M3, M4: 16 nodes with one common seed are fully connected within a second', async (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    await using sim = await simulate({ nodes: SIXTEEN, seeds: ['node-1'], seed })
    await sim.runUntil(() => isWhole(sim), 1000)
    t.deepEqual(namesSeenBy(sim, 'node-7'), [...SIXTEEN].sort())
    t.deepEqual(sim.errors, [])
  }
})

test('M4: nodes that start together open one connection to each peer, with under 5% extra connections', async (t) => {
  for (const seed of [1, 2, 3]) {
    await using sim = await simulate({ nodes: SIXTEEN, seeds: ['node-1'], seed })
    await sim.runUntil(() => isWhole(sim), 1000)
    const connections = sim.trace.filter((line) => line.includes(' up tcp:')).length
    const others = 16 * 15
    // The seed also dials itself. Few nodes meet while their seed answers.
    t.true(connections > others && connections < others * 1.05, `${connections} connections`)
  }
})

test('M4, M6: a mesh accepts a new node after a seed crashed, and forgets members that left or stayed dead', async (t) => {
  await using sim = await simulate({
    nodes: ['alpha', 'bravo', 'mike'],
    seeds: ['alpha', 'bravo'],
    seed: 7,
    forget: 60_000,
  })
  await sim.runUntil(() => isWhole(sim), 2000)
  const events: string[] = []
  for (const kind of ['member:joined', 'member:forgotten'] as const)
    sim.node('mike').on(kind, ({ member }) => events.push(`${kind} ${member}`))
  sim.crash('alpha')
  await sim.run(3000)
  await sim.add('zulu')
  await sim.runUntil(() => isWhole(sim), 2000)
  t.deepEqual(namesSeenBy(sim, 'zulu'), ['bravo', 'mike', 'zulu'])
  await sim.stop('bravo')
  await sim.run(100)
  t.deepEqual(
    sim
      .node('mike')
      .members()
      .map(({ name }) => name)
      .sort(),
    ['alpha', 'mike', 'zulu'],
  )
  await sim.run(70_000)
  t.deepEqual(
    sim
      .node('mike')
      .members()
      .map(({ name }) => name)
      .sort(),
    ['mike', 'zulu'],
  )
  t.deepEqual(events, ['member:joined zulu', 'member:forgotten bravo', 'member:forgotten alpha'])
  t.is(await sim.settle(sim.node('mike').call('zmqnet.echo', 'hi', { to: 'zulu' })), 'hi')
})

test('M6: forget() removes a dead member from all nodes, and rejects for a live or unknown one', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'mike'], seeds: ['alpha'], seed: 8 })
  await sim.runUntil(() => isWhole(sim), 2000)
  const alpha = sim.node('alpha')
  const alive = await t.throwsAsync(sim.settle(alpha.forget('bravo')))
  t.is(alive?.message, 'Cannot forget a member: "bravo" is alive: end its process first')
  const unknown = await t.throwsAsync(sim.settle(alpha.forget('zulu')))
  t.is(unknown?.message, 'Cannot forget "zulu": no member has this name')
  sim.crash('bravo')
  await sim.run(3000)
  t.is(sim.node('mike').peers().length, 2)
  await sim.settle(alpha.forget('bravo'))
  for (const name of ['alpha', 'mike']) t.is(sim.node(name).peers().length, 1)
  await sim.run(60_000)
  for (const name of ['alpha', 'mike']) t.is(sim.node(name).peers().length, 1)
})

test('M7: two halves of a mesh merge again after a partition that outlasted the forget time', async (t) => {
  const nodes = ['a', 'b', 'c', 'd']
  await using sim = await simulate({ nodes, seeds: ['a', 'c'], seed: 3, forget: 5000 })
  await sim.runUntil(() => isWhole(sim), 2000)
  sim.partition(['a', 'b'], ['c', 'd'])
  await sim.run(30_000)
  t.deepEqual(
    [namesSeenBy(sim, 'a'), namesSeenBy(sim, 'd')],
    [
      ['a', 'b'],
      ['c', 'd'],
    ],
  )
  t.is(sim.node('a').peers().length, 1)
  sim.heal()
  await sim.runUntil(() => isWhole(sim), 35_000)
  t.deepEqual(namesSeenBy(sim, 'b'), nodes)
})

test('M3: changes of labels, verbs and announced values in one turn reach a peer as one member:changed event', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'mike'], seeds: ['alpha'], seed: 4 })
  await sim.runUntil(() => isWhole(sim), 2000)
  await sim.run(1000)
  const changes: string[] = []
  sim.node('mike').on('member:changed', ({ member }) => changes.push(member))
  const bravo = sim.node('bravo')
  bravo.setLabels({ zone: 'a' })
  bravo.handle('resize', () => 1)
  bravo.announce('load', 0.5)
  await sim.run(100)
  const seen = sim
    .node('mike')
    .members()
    .find(({ name }) => name === 'bravo')
  t.like(seen, { labels: { zone: 'a' }, handles: ['resize'], announced: { load: 0.5 } })
  t.deepEqual(changes, ['bravo'])
})
