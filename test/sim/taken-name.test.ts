/** A node whose name is taken does nothing in that name, and what it has registered begins when it is free. */

import test from 'ava'
import { withFeatures } from '../../src/assembly.ts'
import type { NodeSettings } from '../../src/config/settings.ts'
import { hostOf } from '../../src/node/host.ts'
import { startNode } from '../../src/node/member/node.ts'
import type { World } from '../../src/node/runtime/world.ts'
import { type Simulation, simulate } from '../../src/sim/index.ts'

/** The hosts "web-1" and "web-2" both run a node called "web". `shared` puts all nodes into one process. */
async function mesh(nodes: readonly string[], shared?: World['nodes']): Promise<Simulation> {
  const start = async (settings: NodeSettings, world: World) => {
    const name = settings.name.replace(/-\d$/, '')
    return withFeatures(await startNode({ ...settings, name }, { ...world, nodes: shared ?? new Set() }), {})
  }
  const sim = await simulate({ nodes, seeds: nodes.slice(0, 1), seed: 1, startNode: start })
  await sim.run(2000)
  return sim
}

function codeOf(work: Promise<unknown>): Promise<string> {
  return work.then(
    () => 'ok',
    (error) => error.code,
  )
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const item of items) if (Object(item).error) throw Object(item).error
}

test('each operation fails with NAME_TAKEN, before and after the refusal arrives, and leaves nothing', async (t) => {
  await using sim = await mesh(['alpha', 'web-1'])
  const alpha = sim.node('alpha')
  alpha.handle('price', () => 7)
  const got: unknown[] = []
  await sim.settle(alpha.subscribe('order/#', (order) => void got.push(order), { history: 10 }))
  const second = await sim.add('web-2')
  const all = () => ({
    publish: second.publish('order/plain', 1),
    retain: second.publish('order/retained', 2, { retain: true }),
    until: second.publish('order/until', 3, { until: 'all' }),
    retained: second.retained('order/retained'),
    call: second.call('price'),
    map: drain(second.map('price', [1, 2])),
    stream: drain(second.stream('price')),
    get: second.store.get('key'),
    put: second.store.put('key', 1),
    lock: second.store.lock('lock', () => {}),
  })
  for (const round of ['before', 'after']) {
    const codes = Object.entries(all()).map(async ([name, work]) => `${name} ${await codeOf(work)}`)
    const others = (await sim.settle(Promise.all(codes))).filter((each) => !each.endsWith('NAME_TAKEN'))
    t.deepEqual(others, [], round)
  }
  await sim.settle(sim.node('web-1').close())
  await sim.run(10_000)
  t.deepEqual(got, [])
  t.is(await sim.settle(alpha.retained('order/retained')), undefined)
})

test('handlers, subscriptions, wills and tasks begin when the name is free', async (t) => {
  await using sim = await mesh(['alpha', 'web-1'])
  const [alpha, second] = [sim.node('alpha'), await sim.add('web-2')]
  const got: unknown[] = []
  const note = (value: unknown): void => void got.push(value)
  await sim.settle(alpha.subscribe('gone', note))
  let watched = 'waits'
  void codeOf(second.store.watch().next()).then((code) => {
    watched = code
  })
  second.handle('who', () => 'second')
  second.run('task', () => note('task'))
  await sim.settle(Promise.all([second.subscribe('news', note), second.will('gone', 'will')]))
  await sim.run(20_000)
  t.deepEqual([got, watched], [[], 'waits'])
  await sim.settle(sim.node('web-1').close())
  await sim.run(10_000)
  await sim.settle(second.subscribe('other', note))
  await sim.settle(alpha.publish('news', 'from alpha'))
  await sim.run(500)
  await sim.settle(second.publish('news', 'own'))
  t.is(await sim.settle(alpha.call('who')), 'second')
  sim.crash('web-2')
  await sim.run(30_000)
  t.deepEqual(got, ['task', 'from alpha', 'own', 'will'])
})

test('a node that loses its name later stops its task, and fails its open call and publication', async (t) => {
  await using sim = await mesh(['alpha', 'web-1'])
  const alpha = sim.node('alpha')
  alpha.handle('never', () => new Promise(() => {}))
  await sim.settle(alpha.subscribe('slow', () => new Promise(() => {})))
  sim.partition(['alpha'], ['web-1'])
  await sim.run(5000)
  const second = await sim.add('web-2')
  sim.partition(['web-1'], ['alpha', 'web-2'])
  const signals: AbortSignal[] = []
  second.run('task', (signal) => void signals.push(signal))
  await sim.run(15_000)
  const call = codeOf(second.call('never', 1, { deadline: 120_000 }))
  const flood = async () => {
    for (;;) await second.publish('slow', Buffer.alloc(1_000_000), { whenSlow: 'wait' })
  }
  const publish = codeOf(flood())
  sim.heal()
  t.deepEqual(await sim.settle(Promise.all([call, publish])), ['NAME_TAKEN', 'NAME_TAKEN'])
  t.deepEqual(
    signals.map(({ aborted }) => aborted),
    [true],
  )
})

test('of two nodes in one process without a third member, the second gets the name when the first ends', async (t) => {
  await using sim = await mesh(['web-1'], new Set())
  const second = await sim.add('web-2')
  const error = await sim.settle(second.publish('news', 1).catch((thrown) => thrown))
  t.regex(error.message, /belongs to another node of this same process at web-1:7000/)
  await sim.run(10_000)
  t.is(await codeOf(second.publish('news', 1)), 'NAME_TAKEN')
  await sim.settle(sim.node('web-1').close())
  await sim.run(5000)
  t.is(await sim.settle(codeOf(second.publish('news', 1))), 'ok')
})

test('a node that loses its name later warns that its last publications may be lost', async (t) => {
  await using sim = await mesh(['alpha', 'web-1'])
  sim.partition(['alpha'], ['web-1'])
  await sim.run(5000)
  const second = await sim.add('web-2')
  sim.partition(['web-1'], ['alpha', 'web-2'])
  await sim.run(15_000)
  const losses: string[] = []
  hostOf(second).lost = (_, text) => void losses.push(text)
  await sim.settle(second.publish('news', 1))
  sim.heal()
  await sim.runUntil(() => losses.length > 0)
  t.regex(losses.join(), /^The last messages that "web" published .* may be lost/)
})
