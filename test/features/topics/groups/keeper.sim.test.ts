/** A keeper for all groups of a name, and the warning for a keeper with another filter (G15). */

import test from 'ava'
import { scene } from './scene.ts'

const MAIL = { group: 'mail' }
const nothing = () => {}
const warnings = (sim, pattern) => sim.trace.filter((line) => /log warn/.test(line) && pattern.test(line))
const keptBy = (sim, name) =>
  (sim.node(name).members()[0].announced['zmqnet.groups'] ?? []).map(
    ([group, filter]) => `${group} ${filter}`,
  )
const subscribeAll = (sim, party, filters) =>
  sim.settle(Promise.all(filters.map((filter) => party.subscribe(filter, nothing, MAIL))))

for (const first of ['keeper', 'members'])
  test(`G15: keepFor({ group }) keeps the backlog of each filter while the workers are down (${first} first)`, async (t) => {
    const { sim, join, publish, faults } = await scene(t, ['k', 'a'])
    if (first === 'keeper') sim.node('k').keepFor(MAIL)
    await join('a')
    await subscribeAll(sim, await sim.client('a'), ['users/#'])
    await sim.settle(sim.node('a').subscribe('bills/+', nothing, { group: 'bills' }))
    if (first === 'members') sim.node('k').keepFor(MAIL)
    await sim.run(1000)
    t.deepEqual(keptBy(sim, 'k').sort(), ['mail orders/+', 'mail users/#'])
    await sim.stop('a')
    await publish(10)
    await sim.run(70_000)
    await join('shop')
    t.deepEqual(await faults(), {})
  })

test('G15: keepFor({ group }) keeps the backlog of a worker that subscribed only for a moment', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['k', 'a'])
  sim.node('k').keepFor(MAIL)
  ;(await join('a')).close()
  await sim.run(1000)
  await publish(10)
  await join('a')
  t.deepEqual(await faults(), {})
})

test('G15: new keepFor({ group }) nodes take over the groups that once had a worker, while none is running', async (t) => {
  const { sim, join, publish, faults } = await scene(t, ['k0', 'k1', 'a'])
  sim.node('k0').keepFor('orders/+', MAIL)
  sim.node('k0').keepFor('unused', MAIL)
  sim.node('k1').keepFor(MAIL)
  await join('a')
  await sim.stop('a')
  for (const [old, next] of [
    ['k0', 'k2'],
    ['k1', 'k3'],
  ]) {
    await publish(5)
    const node = await sim.add(next)
    node.keepFor(MAIL)
    await sim.runUntil(() => node.peers().some(({ name, state }) => name === old && state === 'alive'))
    await sim.stop(old)
    t.deepEqual(keptBy(sim, next), ['mail orders/+'])
  }
  await sim.stop('k2')
  await publish(5)
  await join('shop')
  t.deepEqual(await faults(), {})
})

test('G15: the last keepFor({ group }) node warns of its backlog on close(), then keepFor() throws CLOSED', async (t) => {
  const { sim, join, publish } = await scene(t, ['k', 'a'])
  const keeper = sim.node('k')
  keeper.keepFor(MAIL)
  await join('a')
  await sim.stop('a')
  await publish(3)
  await sim.stop('k')
  t.is(warnings(sim, /for the group "mail" are missing/).length, 1)
  t.throws(() => keeper.keepFor({ group: 'bills' }), { code: 'CLOSED' })
})

test('G15: keepFor({ group }) keeps at most 100 filters of a group name, and warns of the next', async (t) => {
  const { sim } = await scene(t, [])
  const node = sim.node('shop')
  node.keepFor(MAIL)
  const filters = Array.from({ length: 101 }, (_, index) => `f/${index}`)
  for (const member of await subscribeAll(sim, node, filters)) member.close()
  await sim.run(2000)
  t.is(keptBy(sim, 'shop').length, 100)
  t.is(warnings(sim, /"mail" with "f\/100": "shop" follows 100 groups of that name; use fewer/).length, 1)
})

test('G15: keepFor({ group }) warns when the node metadata is full, and keeps the group once there is space', async (t) => {
  const { sim } = await scene(t, ['k'])
  sim.node('k').announce('large', 'x'.repeat(15_500))
  sim.node('k').keepFor(MAIL)
  await subscribeAll(sim, sim.node('shop'), ['x'.repeat(1000), 'short'])
  await sim.run(3000)
  t.deepEqual(keptBy(sim, 'k'), ['mail short'])
  t.is(warnings(sim, /Cannot keep the backlog .* more than 16 KiB; use another node/).length, 1)
  sim.node('k').announce('large', undefined)
  await sim.run(2000)
  t.is(keptBy(sim, 'k').length, 2)
})

test("G15: keepFor() warns when its filter overlaps, but differs from, the filter of the group's workers", async (t) => {
  const kept = { wide: ['#'], narrow: ['orders/7'], both: ['#', 'orders/+'], apart: ['users/+'] }
  const { sim, join } = await scene(t, Object.keys(kept))
  for (const [name, filters] of Object.entries(kept))
    for (const filter of filters) sim.node(name).keepFor(filter, MAIL)
  await sim.run(2000)
  t.deepEqual(warnings(sim, /keeps nothing/), [])
  await join('shop')
  await sim.run(3000)
  const lines = warnings(sim, /keeps nothing for the workers with "orders\/\+".*keepFor\({ group: 'mail' }\)/)
  t.deepEqual(lines.map((line) => /wide|narrow|both|apart/.exec(line)[0]).sort(), ['narrow', 'wide'])
})

test('keepFor() without a filter throws INVALID_ARGUMENT with a remedy for invalid options', async (t) => {
  const { sim } = await scene(t, [])
  const node = sim.node('shop')
  for (const [args, message] of [
    [[{}], /give a filter first, or only a group/],
    [[MAIL, 'orders/+'], /give a filter first/],
    [[{ group: 'a b' }], /the name of a group has/],
    [[{ group: ['a', 'b'] }], /the name of a group has/],
    [[{ group: '$devices' }], /the name of a group has/],
    [[{ ...MAIL, persist: true }], /no "keep" or "persist"/],
  ])
    t.throws(() => node.keepFor(...args), { code: 'INVALID_ARGUMENT', message })
  for (let index = 0; index < 256; index += 1) node.keepFor({ group: `g${index}` })
  t.notThrows(() => node.keepFor({ group: 'g0' }))
  t.throws(() => node.keepFor(MAIL), { message: /256 names; use another node/ })
})
