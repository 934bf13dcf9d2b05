/** Two processes with one name: the one that started first keeps it, and the other leaves the whole mesh. */

import test from 'ava'
import type { NodeSettings } from '../../src/config/settings.ts'
import { startNode } from '../../src/node/member/node.ts'
import { CoreDriver } from '../../src/node/runtime/driver.ts'
import type { World } from '../../src/node/runtime/world.ts'
import { type Simulation, simulate } from '../../src/sim/index.ts'
import { errorOf } from '../support/mesh.ts'

/**
 * The hosts are called as the nodes, but "twin-1" and "twin-2" both run a node called "twin". `seedsOf` has
 * the seeds of single hosts.
 */
function mesh(
  seed: number,
  nodes: readonly string[],
  seeds: readonly string[],
  seedsOf: Readonly<Record<string, readonly string[]>> = {},
): Promise<Simulation> {
  const start = (settings: NodeSettings, world: World) => {
    const own = { ...settings, seeds: seedsOf[settings.name] ?? settings.seeds }
    return startNode(settings.name.startsWith('twin-') ? { ...own, name: 'twin' } : own, world)
  }
  return simulate({ nodes, seeds, seed, startNode: start })
}

function incarnationSeenBy(sim: Simulation, name: string): number | undefined {
  return sim
    .node(name)
    .peers()
    .find((peer) => peer.name === 'twin' && peer.state === 'alive')?.incarnation
}

test('M5: a second process with the same node name gets NAME_TAKEN, and joins when the first one ends', async (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    await using sim = await mesh(seed, ['alpha', 'bravo', 'twin-1'], ['alpha'])
    await sim.run(2000)
    const first = sim.node('twin-1')
    const second = await sim.add('twin-2')
    const taken: string[] = []
    second.on('name:taken', ({ holder }) => taken.push(holder))
    const error = await errorOf(t, sim.settle(second.ready()))
    t.is(error.code, 'NAME_TAKEN')
    t.regex(error.message, /"twin" of this node at twin-2:7000 belongs to another process at twin-1:7000/)
    t.deepEqual(taken, ['twin-1:7000'])
    t.is((await errorOf(t, second.call('any', 1, { to: 'alpha' }))).code, 'NAME_TAKEN')
    await sim.run(10_000)
    for (const name of ['alpha', 'bravo']) t.is(incarnationSeenBy(sim, name), first.incarnation)
    t.deepEqual(taken.length, 1)
    const warnings = sim.trace.filter((line) => /alpha +log warn: .*"twin" was refused/.test(line))
    t.is(warnings.length, 1, 'it asks each second, which is not news')
    sim.crash('twin-1')
    await sim.run(10_000)
    for (const name of ['alpha', 'bravo']) t.is(incarnationSeenBy(sim, name), second.incarnation)
    await sim.settle(second.ready())
    t.is(await sim.settle(second.call('zmqnet.echo', 1, { to: 'alpha' })), 1)
  }
})

test('M5: when a partition heals, all members give a duplicate name to the process that started first', async (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    await using sim = await mesh(seed, ['alpha', 'bravo', 'twin-1'], ['alpha', 'bravo'])
    await sim.run(2000)
    sim.partition(['alpha', 'twin-1'], ['bravo'])
    await sim.run(5000)
    await sim.add('twin-2')
    sim.partition(['alpha', 'twin-1'], ['twin-2'])
    await sim.run(15_000)
    t.is(incarnationSeenBy(sim, 'bravo'), sim.node('twin-2').incarnation)
    sim.heal()
    await sim.run(60_000)
    const { incarnation } = sim.node('twin-1')
    t.deepEqual(
      [incarnationSeenBy(sim, 'alpha'), incarnationSeenBy(sim, 'bravo')],
      [incarnation, incarnation],
    )
  }
})

test('M5: the older of two processes with the same name keeps it, even if only the older one dials the other', async (t) => {
  for (const seed of [1, 2, 3, 4, 5]) {
    await using sim = await mesh(seed, ['twin-1'], ['twin-1'], {
      'twin-1': ['tcp://twin-2:7000'],
      'twin-2': [],
    })
    await sim.run(2000)
    const first = sim.node('twin-1')
    const lost: string[] = []
    first.on('name:taken', ({ text }) => lost.push(text))
    const second = await sim.add('twin-2')
    const taken: string[] = []
    second.on('name:taken', ({ holder }) => taken.push(holder))
    await sim.run(10_000)
    t.deepEqual([lost, taken], [[], ['twin-1:7000']])
    await sim.add('alpha')
    await sim.run(5000)
    t.is(incarnationSeenBy(sim, 'alpha'), first.incarnation)
  }
})

// Serial, because it changes a class.
test.serial(
  'a node whose name is taken does not flood a member with messages when LAN announcements repeat',
  async (t) => {
    const drivers = new Set<CoreDriver>()
    const begin = CoreDriver.prototype.begin
    t.teardown(() => {
      CoreDriver.prototype.begin = begin
    })
    CoreDriver.prototype.begin = function (settings) {
      drivers.add(this)
      begin.call(this, settings)
    }
    for (let seed = 1; seed <= 20; seed += 1) {
      drivers.clear()
      await using sim = await mesh(seed, ['alpha', 'twin-1'], ['alpha'])
      // As in a local network, where all nodes hear of each other again and again.
      const announce = (): void => {
        for (const driver of drivers) for (const name of sim.names) driver.learn(`tcp://${name}:7000`, 'lan')
        sim.after(300, announce)
      }
      announce()
      await sim.run(2000)
      await sim.add('twin-2')
      await sim.run(8000)
      const before = sim.node('alpha').status().counters.received
      await sim.run(5000)
      t.true(sim.node('alpha').status().counters.received - before < 200, `seed ${seed}`)
    }
  },
)
