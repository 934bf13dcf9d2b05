/** A node whose name is taken does nothing in that name, and what it has registered begins when it is free. */

import test from 'ava'
import { withFeatures } from '../../src/assembly.ts'
import type { NodeSettings } from '../../src/config/settings.ts'
import { hostOf } from '../../src/node/host.ts'
import { startNode } from '../../src/node/member/node.ts'
import type { World } from '../../src/node/runtime/world.ts'
import { type Simulation, simulate } from '../../src/sim/index.ts'
import { MemoryStore } from '../../src/sim/store.ts'

/**
 * The hosts "web-1" and "web-2" both run a node called "web". `shared` puts all nodes into one process.
 * A node "keeper" that is added later serves a store.
 */
async function mesh(nodes: readonly string[], shared?: World['nodes']): Promise<Simulation> {
  const start = async (settings: NodeSettings, world: World) => {
    const name = settings.name.replace(/-\d$/, '')
    const node = await startNode({ ...settings, name }, { ...world, nodes: shared ?? new Set() })
    const access = { after: (ms, task) => sim.after(ms, task), turn: (task) => task(), isCutOff: () => false }
    return withFeatures(node, { store: name === 'keeper' ? new MemoryStore().sourceFor(access) : undefined })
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

test('each operation of a node with a duplicate name fails with NAME_TAKEN, even before the refusal arrives', async (t) => {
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

test("a node's handlers, subscriptions, wills and tasks start only when its duplicate name becomes free", async (t) => {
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

test('a node that loses its name to a duplicate aborts its task, and fails a pending call and publish with NAME_TAKEN', async (t) => {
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

test('of two nodes with the same name in one process, the second gets NAME_TAKEN until the first closes', async (t) => {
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

test('a node that loses its name to a duplicate warns that its last published messages may be lost', async (t) => {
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

/** One of each operation of the store, by its name. */
function storeOperations({ store }) {
  return {
    get: store.get('key'),
    list: store.list(),
    put: store.put('put', 1),
    delete: store.delete('gone'),
    transaction: store.transaction({ put: { both: 1 } }),
    update: store.update('count', (count = 0) => count + 1),
    lock: store.lock('lock', () => {}),
    export: drain(store.export()),
  }
}

async function codesOf(sim: Simulation, operations: object): Promise<string[]> {
  return [...new Set(await sim.settle(Promise.all(Object.values(operations).map(codeOf))))]
}

// Such a node takes no clients, so they never reach it.
for (const [kind, code] of Object.entries({ node: 'NAME_TAKEN', client: 'NOT_SENT' })) {
  async function scene() {
    const sim = await mesh(['alpha', 'web-1'])
    await sim.add('keeper')
    await sim.run(2000)
    const second = await sim.add('web-2')
    return { sim, party: kind === 'node' ? second : await sim.client({ seeds: ['web-2'], move: false }) }
  }

  test(`the store operations of a ${kind} wait while the node's name is taken, and succeed when it is free`, async (t) => {
    const { sim, party } = await scene()
    await using _ = sim
    const operations = { ...storeOperations(party), watch: party.store.watch().next() }
    for (const each of Object.values(operations)) void codeOf(each)
    await sim.run(2000)
    await sim.settle(sim.node('web-1').close())
    t.deepEqual(await codesOf(sim, operations), ['ok'])
  })

  test(`the store operations of a ${kind} fail with ${code} at their deadline while the node's name is taken`, async (t) => {
    const { sim, party } = await scene()
    await using _ = sim
    const burst = Array.from({ length: 100 }, () => party.store.get('key'))
    const operations = { ...storeOperations(party), ...burst }
    let settled = 0
    for (const each of Object.values(operations)) void codeOf(each).then(() => settled++)
    await sim.run(9000)
    t.is(settled, 0)
    t.deepEqual(await codesOf(sim, operations), [code])
  })
}

test("the deadline of store.watch() starts only when the node's duplicate name becomes free", async (t) => {
  await using sim = await mesh(['alpha', 'web-1'])
  const second = await sim.add('web-2')
  const watched = codeOf(second.store.watch('', { deadline: 8000 }).next())
  await sim.run(2000)
  await sim.settle(sim.node('web-1').close())
  await sim.run(7000)
  await sim.add('keeper')
  t.is(await sim.settle(watched), 'ok')
})

test("a store operation that times out in the wait queue fails with NAME_TAKEN while the node's name is taken", async (t) => {
  await using sim = await mesh(['alpha', 'web-1'])
  const { store } = await sim.add('web-2')
  for (let count = 0; count < 100; count++) void codeOf(store.get('key'))
  t.is(await sim.settle(codeOf(store.get('key', { deadline: 2000 }))), 'NAME_TAKEN')
})
