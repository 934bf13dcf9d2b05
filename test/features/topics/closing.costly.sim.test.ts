/**
 * For which subscriptions `close()` waits.
 */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

const DRAIN = { drain: 5000 }
const SOON_MS = 500
/** How long handlers work, in virtual time. */
const STEP_MS = 200
const WORK_MS = 1000

async function scene(t) {
  const sim = await simulate({ nodes: ['a', 'b'], seed: 1 })
  t.teardown(() => sim.close())
  await sim.run(3000)
  const publish = async (...topics) => {
    for (const topic of topics) await sim.settle(sim.node('a').publish(topic, topic))
  }
  return { sim, node: sim.node('b'), publish, log: [] }
}

test('E2: a background close() in a topic handler waits for other handlers, and for its own queue', async (t) => {
  const { sim, node, publish, log } = await scene(t)
  const handle = async (value) => {
    await sim.sleep(value === 'work' ? WORK_MS : STEP_MS)
    if (value === 'stop') await node.close({ ...DRAIN, background: true })
    log.push(value)
  }
  await sim.settle(node.subscribe('work', handle))
  await sim.settle(node.subscribe('stop', handle))
  await publish('work', 'stop', 'stop')
  await sim.runUntil(() => log.length > 0)
  await sim.settle(node.close(), WORK_MS)
  t.deepEqual(log, ['stop', 'stop', 'work'])
})

test('E2: a topic handler that awaits close() is cut off when the drain ends', async (t) => {
  const { sim, node, publish, log } = await scene(t)
  await sim.settle(node.subscribe('stop', () => node.close(DRAIN).then(() => log.push('closed'))))
  await publish('stop')
  await sim.run(DRAIN.drain - SOON_MS)
  t.deepEqual(log, [])
  await sim.run(2 * SOON_MS)
  t.deepEqual(log, ['closed'])
})

test('E2: close() waits for a topic handler that does not await it', async (t) => {
  for (const isInside of [false, true]) {
    const { sim, node, publish, log } = await scene(t)
    const close = () => void node.close(DRAIN).then(() => log.push('closed'))
    const handle = async () => {
      if (isInside) close()
      await sim.sleep(WORK_MS)
      log.push('handled')
    }
    await sim.settle(node.subscribe('work', handle))
    await publish('work')
    await sim.run(100)
    if (!isInside) close()
    await sim.run(WORK_MS + SOON_MS)
    t.deepEqual(log, ['handled', 'closed'])
  }
})

for (const reader of ['handler', 'loop']) {
  test(`E2: a background close() in the ${reader} of a group subscription ends a node or client soon`, async (t) => {
    for (const isClient of [false, true]) {
      const { sim, node, publish, log } = await scene(t)
      const party = isClient ? await sim.client('b') : node
      const options = { group: 'g', onGap() {} }
      const close = async () => {
        await party.close({ ...DRAIN, background: true })
        void party.close().then(() => log.push('closed'))
      }
      const messages = await sim.settle(
        reader === 'handler' ? party.subscribe('stop', close, options) : party.subscribe('stop', options),
      )
      const loop = async () => {
        for await (const _ of messages) await close()
      }
      if (reader === 'loop') void loop()
      await sim.run(100)
      await publish('stop')
      await sim.run(WORK_MS)
      t.deepEqual(log, ['closed'])
    }
  })
}

test('E2: close() after one for-await loop waits for another loop that runs in the same function', async (t) => {
  const { sim, node, publish, log } = await scene(t)
  const loop = async (filter) => {
    for await (const { value } of await node.subscribe(filter)) {
      if (value === 'stop') break
      await sim.sleep(WORK_MS)
      log.push(value)
    }
    if (filter === 'stop') await node.close(DRAIN).then(() => log.push('closed'))
  }
  const loops = Promise.all([loop('stop'), loop('work')])
  await sim.run(100)
  await publish('work', 'stop')
  await sim.settle(loops)
  t.deepEqual(log, ['work', 'closed'])
})

test('E2: close() does not wait for unread subscription iterators, including those of clients', async (t) => {
  const { sim, node, publish, log } = await scene(t)
  await sim.settle(node.subscribe('news', { onGap: (gap) => log.push(gap) }))
  await sim.settle((await sim.client('b')).subscribe('news', { onGap() {} }))
  await publish('news', 'news', 'news')
  await sim.run(100)
  await sim.settle(node.close(DRAIN), SOON_MS)
  t.like(log, [{ reason: 'closed', last: 3 }])
})

test('E2: close() waits for a for-await subscription loop that starts just after the call', async (t) => {
  const { sim, node, publish, log } = await scene(t)
  const messages = await sim.settle(node.subscribe('news'))
  await publish('news', 'news', 'news')
  await sim.run(100)
  void node.close(DRAIN)
  const loop = async () => {
    for await (const { seq } of messages) await sim.sleep(STEP_MS).then(() => log.push(seq))
  }
  await sim.settle(loop())
  t.deepEqual(log, [1, 2, 3])
})

for (const awaitsReady of [false, true]) {
  const when = awaitsReady ? 'after ready()' : 'at once'
  test(`T7: a node that starts with one of its seeds, publishes ${when} and closes loses nothing`, async (t) => {
    for (const seed of [0, 2, 30, 79]) {
      const nodes = ['s1', 's2', 'w', 'a']
      const sim = await simulate({ seed, nodes, seeds: ['s1', 's2'], network: { delayMs: [1, 12] } })
      t.teardown(() => sim.close())
      await sim.run(1000)
      const values = []
      await sim.settle(sim.node('a').subscribe('t', (value) => void values.push(value)))
      for (const name of ['s2', 'w']) await sim.stop(name)
      await sim.run(300)
      for (const name of ['s2', 'w']) await sim.restart(name)
      if (awaitsReady) await sim.settle(sim.node('w').ready())
      await sim.settle(sim.node('w').publish('t', seed))
      await sim.stop('w')
      t.deepEqual(values, [seed])
    }
  })
}

test('T7: a closing publisher waits within its drain for a seed that it has not reached yet', async (t) => {
  const sim = await simulate({ seed: 1, nodes: ['a', 'b'], seeds: ['b'] })
  t.teardown(() => sim.close())
  const values = []
  await sim.stop('a')
  await sim.settle(sim.node('b').subscribe('t', (value) => void values.push(value)))
  await sim.run(10_000)
  sim.partition(['a'], ['b'])
  await sim.restart('a')
  await sim.settle(sim.node('a').publish('t', 1))
  sim.after(6000, () => sim.heal())
  await sim.stop('a', { drain: 20_000 })
  t.deepEqual(values, [1])
})

test('a subscription that starts while its publisher closes gets no "publisher-gone" gap', async (t) => {
  for (let afterMs = 0; afterMs <= 30; afterMs += 5) {
    const sim = await simulate({ seed: 1, nodes: ['a', 'b', 'c'], network: { delayMs: [5, 5] } })
    t.teardown(() => sim.close())
    await sim.run(1000)
    await sim.settle(sim.node('c').subscribe('t', () => {}))
    await sim.settle(sim.node('a').publish('t', 1))
    const gaps = []
    sim.after(afterMs, () => sim.node('b').subscribe('t', () => {}, { onGap: (gap) => gaps.push(gap) }))
    await sim.stop('a')
    await sim.run(12_000)
    t.deepEqual(gaps, [])
  }
})

test('M1: a short-lived publisher that restarts repeatedly under the same name loses no message', async (t) => {
  const sim = await simulate({ seed: 1, nodes: ['s', 'a', 'b'], seeds: ['s'], network: { delayMs: [5, 20] } })
  t.teardown(() => sim.close())
  await sim.run(1000)
  const values = []
  await sim.settle(sim.node('b').subscribe('t', (value) => void values.push(value)))
  const numbers = [...Array(30).keys()]
  for (const number of numbers) {
    await sim.settle(sim.node('a').publish('t', number))
    await sim.stop('a', { drain: SOON_MS })
    await sim.run(10 * number)
    await sim.restart('a')
  }
  t.deepEqual(values, numbers)
})

test('a new subscription gets no "publisher-gone" gap for a past publisher that only a keepFor() node knows', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['a', 'b', 'keeper'] })
  sim.node('keeper').keepFor('t')
  await sim.run(1000)
  await sim.settle(sim.node('a').publish('t', 1))
  await sim.stop('a')
  await sim.run(1000)
  const gaps = []
  await sim.settle(sim.node('b').subscribe('t', () => {}, { onGap: (gap) => gaps.push(gap) }))
  await sim.run(12_000)
  t.deepEqual(gaps, [])
})
