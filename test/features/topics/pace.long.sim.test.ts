/**
 * Healthy nodes lose nothing: what a publisher holds, when it waits, and the order at a subscriber.
 */

import test from 'ava'
import { hostOf } from '../../../src/node/host.ts'
import { simulate } from '../../../src/sim/index.ts'

/** 500 of them are three times what a publisher keeps. */
const FRAME = Buffer.alloc(100_000)
const NEVER = 1e9

async function mesh(t, nodes = ['a', 'b', 'c'], options = {}) {
  const sim = await simulate({ nodes, seed: 1, ...options })
  t.teardown(() => sim.close())
  await sim.run(3000)
  const listen = async (party, filter, ms = 0, given = {}) => {
    const seen = { values: [], gaps: [] }
    const handle = (value) =>
      seen.values.push(value.length === FRAME.length || value) && ms > 0 && sim.sleep(ms)
    const node = typeof party === 'string' ? sim.node(party) : party
    await sim.settle(node.subscribe(filter, handle, { onGap: (gap) => seen.gaps.push(gap), ...given }))
    return seen
  }
  const a = sim.node('a')
  /** Gives who was ever behind. */
  const burst = async (count, given = {}, topicOf = (_index) => 'x') => {
    const behind = new Set()
    for (let index = 0; index < count; index += 1)
      for (const name of (await a.publish(topicOf(index), FRAME, given)).behind) behind.add(name)
    return [...behind]
  }
  return { sim, a, listen, burst }
}

test('T11: publish() is paced by the fastest handler, not by a keeper, and lists slow subscribers in "behind"', async (t) => {
  const { sim, listen, burst } = await mesh(t, ['a', 'b', 'c', 'keeper'])
  sim.node('keeper').keepFor('#')
  const [fast, slow] = [await listen('b', 'x', 20), await listen('c', 'x', 200)]
  t.deepEqual(await sim.settle(burst(500), 10_500), ['c'])
  await sim.run(80_000)
  t.deepEqual([fast.values.length, fast.gaps], [500, []])
  t.is(
    slow.gaps.reduce((sum, { first, last }) => sum + last - first + 1, slow.values.length),
    500,
  )
  t.true(slow.gaps.length > 0)
})

test("T11: whenSlow: 'wait' paces publish() by the slowest subscriber, local or client too, and 'skip' by none", async (t) => {
  for (const slowest of ['a', 'b', 'client']) {
    const { sim, listen, burst } = await mesh(t, ['a', 'b'])
    // Such a client takes longer for one reply than a subscription may be stuck.
    const [party, ms, count] = slowest === 'client' ? [await sim.client('b'), 3000, 60] : [slowest, 50, 200]
    await listen('b', 'x')
    const slow = await listen(party, 'x', ms)
    await sim.settle(burst(count, { whenSlow: 'wait' }), 200_000)
    t.true(slow.values.length > count - 35, `${slowest}: ${slow.values.length}`)
    await sim.settle(burst(50, { whenSlow: 'skip' }), 100)
  }
})

test('T9: concurrent publish() calls with "until" wait for buffer space instead of evicting messages', async (t) => {
  const { sim, a, listen } = await mesh(t)
  const seen = await listen('b', 'x', 10)
  const results = await sim.settle(
    Promise.all(Array.from({ length: 500 }, () => a.publish('x', FRAME, { until: 'all' }))),
  )
  await sim.run(1000)
  t.true(results.every(({ ok, seq }, index) => ok && seq === index + 1))
  t.is(seen.values.length, 500)
})

test("T11: backpressure on a burst applies to the total backlog of a node's many subscriptions", async (t) => {
  const { sim, listen, burst } = await mesh(t, ['a', 'b'])
  const all = []
  for (let index = 0; index < 30; index += 1) all.push(await listen('b', `x/${index}`, 1000))
  await sim.settle(burst(300, {}, (index) => `x/${index % 30}`))
  t.true(all.flatMap(({ values }) => values).length > 160)
})

test("T11: a cycle of handlers that each await publish() with whenSlow: 'wait' does not deadlock", async (t) => {
  const { sim, burst } = await mesh(t)
  let arrived = 0
  for (const [name, from, to] of [
    ['a', 'z', 'x'],
    ['b', 'x', 'y'],
    ['c', 'y', 'z'],
  ]) {
    const node = sim.node(name)
    const pass = (value, { headers: { hops = '' } }) =>
      hops.length === 4
        ? arrived++
        : node.publish(to, value, { whenSlow: 'wait', headers: { hops: `${hops}.` } })
    await sim.settle(node.subscribe(from, pass))
  }
  void burst(100, { whenSlow: 'skip' })
  await t.notThrowsAsync(sim.runUntil(() => arrived === 100, 120_000))
})

test('T12: a stuck subscription does not delay other topics, and blocks its publisher for only about 10 s', async (t) => {
  const { sim, burst, listen } = await mesh(t, ['a', 'b'])
  await listen('b', 'x', NEVER)
  const orders = await listen('b', 'orders', 1)
  const logs = burst(400)
  await sim.settle(
    burst(100, {}, () => 'orders'),
    2000,
  )
  t.deepEqual(await sim.settle(logs, 15_000), ['b'])
  await sim.settle(
    burst(100, {}, () => 'orders'),
    2000,
  )
  await sim.run(1000)
  t.is(orders.values.length, 200)
})

test('T10: a publisher holds missed messages for 30 s after a subscriber is cut off, unless "keep" is lower', async (t) => {
  for (const [ms, options, expected] of [
    [8000, {}, 1000],
    [40_000, {}, 100],
    [8000, { keep: 1 }, 1],
  ]) {
    const { sim, a, listen } = await mesh(t, ['a', 'b'])
    const seen = await listen('b', 'x')
    sim.partition(['a'], ['b'])
    await sim.run(3000)
    for (let value = 1; value <= 1000; value += 1) await a.publish('x', value, options)
    await sim.run(ms)
    sim.heal()
    await sim.run(15_000)
    t.deepEqual([seen.values.length, seen.values.at(-1)], [expected, 1000])
  }
})

test("T10: until: 'all' waits for discovery, and gives ok: false on a node that cannot reach its mesh", async (t) => {
  const { sim, listen } = await mesh(t, ['a'], { seeds: ['a'] })
  await listen('a', 'x')
  t.like(await sim.settle((await sim.add('b')).publish('x', 1, { until: 'all' })), { ok: true, acked: ['a'] })
  await sim.stop('a')
  t.like(await sim.settle((await sim.add('c')).publish('x', 1, { until: 'all' })), { ok: false })
})

test("T13: one publisher's messages stay in order across topics, subscriber sets and sizes", async (t) => {
  const { sim, a, listen } = await mesh(t)
  await listen('c', 'x/1')
  await a.publish('x/0', 'before')
  await sim.run(100)
  const seen = await listen('b', 'x/+', 1)
  const sent = Array.from({ length: 30 }, (_, index) => index)
  for (const index of sent)
    void a.publish(`x/${index % 3}`, [index, Buffer.alloc(index === 10 ? 1_500_000 : 1)])
  await sim.run(3000)
  t.deepEqual(
    seen.values.map(([index]) => index),
    sent,
  )
})

test('T13: history arrives oldest first, also from keepers, and messages beyond "keep" are an "evicted" gap', async (t) => {
  const { sim, listen } = await mesh(t)
  sim.node('c').keepFor('door')
  for (const state of ['open', 'ajar', 'shut', 'locked']) {
    await sim.run(2000)
    for (const topic of ['door', 'lamp'])
      await sim.settle(sim.node('a').publish(topic, state, { keep: 1, until: 'all' }))
    if (state === 'open') await sim.stop('a').then(() => sim.restart('a'))
  }
  await sim.run(100)
  const [door, lamp] = [
    await listen('b', 'door', 0, { history: 3 }),
    await listen('b', 'lamp', 0, { history: 3 }),
  ]
  await sim.run(1000)
  t.deepEqual(door, { values: ['open', 'ajar', 'shut', 'locked'], gaps: [] })
  t.like(lamp, { values: ['locked'], gaps: [{ first: 1, last: 2, reason: 'evicted' }] })
})

test('T14: a new subscription sends only its own filter to peers, not the whole list', async (t) => {
  const { sim, a, listen } = await mesh(t, ['a', 'b'])
  await sim.settle(
    Promise.all(
      Array.from({ length: 100 }, (_, index) => sim.node('b').subscribe(`device/${index}`, () => {})),
    ),
  )
  const host = hostOf(sim.node('b'))
  const { call } = host
  const bodies = []
  host.call = (verb, body, options) => bodies.push(body) && call(verb, body, options)
  await listen('b', 'device/new')
  t.deepEqual(JSON.stringify(bodies).match(/device\/\w+/g), ['device/new'])
  for (const topic of ['device/7', 'device/new'])
    t.like(await sim.settle(a.publish(topic, 1, { until: 'all' })), { acked: ['b'] })
})

test('a handler that mutates its value affects no other handler, and a returned thenable is awaited', async (t) => {
  const { sim, a } = await mesh(t)
  const seen = []
  // biome-ignore lint/suspicious/noThenProperty: a query of a database library
  const spoil = ({ data }) => ({ then: (resolve) => resolve(seen.push(`${data}`) && data.fill(0)) })
  for (const name of ['a', 'a', 'b', 'b']) await sim.settle(sim.node(name).subscribe('x', spoil))
  await a.publish('x', { data: Buffer.from('abcd') })
  await sim.run(100)
  for (const _ of [1, 2]) void sim.node('c').subscribe('x', spoil, { history: 1 })
  await sim.run(1000)
  t.deepEqual(seen, Array(6).fill('abcd'))
})

test('T7: new nodes that publish and close wait for a stalled seed, even after reaching each other', async (t) => {
  const sensors = ['b', 'c']
  const { sim, listen } = await mesh(t, ['a', ...sensors], { seeds: ['a', ...sensors] })
  const seen = await listen('a', 'x')
  for (const name of sensors) await sim.stop(name)
  sim.stall('a', 2500)
  for (const name of sensors) await sim.restart(name)
  const life = async (node) => {
    await node.publish('x', node.name)
    await node.close({ drain: 4000 })
  }
  await sim.settle(Promise.all(sensors.map((name) => life(sim.node(name)))))
  await sim.run(3000)
  t.deepEqual(seen.values.sort(), sensors)
})

test('subscribe() rejects with INVALID_ARGUMENT if the handler comes after the options', async (t) => {
  const { a } = await mesh(t, ['a'])
  await t.throwsAsync(
    a.subscribe('x', { history: 1 }, () => {}),
    { code: 'INVALID_ARGUMENT' },
  )
})

/** Reads so many messages, and gives their numbers. */
async function read(messages, count, pause = () => {}) {
  const numbers = []
  for await (const { seq } of messages) {
    if (numbers.push(seq) === count) break
    await pause()
  }
  return numbers
}

const upTo = (count) => Array.from({ length: count }, (_, index) => index + 1)

for (const where of ['own node', 'other node', 'client of a', 'client of b']) {
  const scene = async (t) => {
    const parts = await mesh(t)
    const { sim } = parts
    const node = where.startsWith('client') ? undefined : sim.node(where === 'own node' ? 'a' : 'b')
    const party = node ?? (await sim.client(where.at(-1)))
    return { ...parts, messages: await sim.settle(party.subscribe('x')) }
  }

  test(`T11: an unread iterator applies no backpressure until its buffer is full: ${where}`, async (t) => {
    for (const whenSlow of [undefined, 'wait']) {
      const { sim, burst, messages } = await scene(t)
      await sim.settle(burst(150, { whenSlow }), 1000)
      let isDone = false
      const rest = burst(250, { whenSlow }).then(() => {
        isDone = true
      })
      await sim.run(3000)
      t.false(isDone)
      t.deepEqual(await sim.settle(read(messages, 400)), upTo(400))
      await sim.settle(rest)
    }
  })

  test(`T11: an iterator applies backpressure to the publisher from its first read on: ${where}`, async (t) => {
    const { sim, burst, messages } = await scene(t)
    const workMs = 50
    let taken = 0
    const reading = read(messages, 100, () => sim.sleep(workMs).then(() => taken++))
    await sim.settle(burst(100))
    t.true(taken > 60, `${taken}`)
    t.deepEqual(await sim.settle(reading), upTo(100))
  })

  test(`T11: an unread iterator does not lift the backpressure of a slow handler: ${where}`, async (t) => {
    for (const reader of ['b', 'c']) {
      const { sim, burst, listen } = await scene(t)
      const seen = await listen(reader, 'x', 50)
      await sim.settle(burst(100))
      t.true(seen.values.length > 60, `${seen.values.length}`)
    }
  })
}
