/**
 * What is kept, for how long, and by whom: history, expiry, keepers, memory, and publishers that talk
 * nonsense.
 */

import test from 'ava'
import { withFeatures } from '../../../../src/assembly.ts'
import { StreamLog } from '../../../../src/features/topics/history/log.ts'
import { MAX_TOPICS } from '../../../../src/features/topics/history/log-registry.ts'
import { MemoryBudget } from '../../../../src/features/topics/history/memory-budget.ts'
import { sizeOf, unpackMessages } from '../../../../src/features/topics/protocol/message.ts'
import { packMessages } from '../../../../src/features/topics/protocol/packer.ts'
import { BufferQuota, OrderedStreamReader } from '../../../../src/features/topics/subscribing/reader.ts'
import { Subscription } from '../../../../src/features/topics/subscribing/subscription.ts'
import type { About, Gap, Node } from '../../../../src/index.ts'
import { hostOf } from '../../../../src/node/host.ts'
import { startNode } from '../../../../src/node/member/node.ts'
import { simulate } from '../../../../src/sim/index.ts'

const message = (
  seq: number,
  { topic = 'x', at = 0, expiresAt = Number.POSITIVE_INFINITY, size = 100 } = {},
) => {
  return { topic, seq, at, expiresAt, body: { type: 'raw', bytes: new Uint8Array(size) } } as const
}

/** Subscribes, and collects values and gaps. */
function listen(node: Node, filter: string, history = 0) {
  const values: unknown[] = []
  const abouts: About[] = []
  const gaps: Gap[] = []
  void node.subscribe(
    filter,
    (value, about) => {
      values.push(value)
      abouts.push(about)
    },
    { history, onGap: (gap) => gaps.push(gap) },
  )
  return { values, abouts, gaps }
}

test('a subscription with history: 1 gets the last value of each topic, even an hour after it was published', async (t) => {
  await using sim = await simulate({ nodes: ['sensor', 'dashboard'], seed: 1 })
  for (let index = 0; index < 3; index += 1) {
    for (const topic of ['site/a', 'site/b']) await sim.node('sensor').publish(topic, index)
    await sim.run(1000)
  }
  await sim.run(3_600_000)
  const { values, abouts, gaps } = listen(sim.node('dashboard'), 'site/#', 1)
  await sim.run(1000)
  t.deepEqual(values, [2, 2])
  t.true(
    abouts.every(({ ageMs, seq }) => seq === 3 && Math.abs(ageMs - 3_601_000) < 100),
    `${abouts[0]?.ageMs}`,
  )
  t.deepEqual(gaps, [])
})

test('T6: an expired message is not delivered, and is an "expired" gap only for existing subscribers', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  await sim.run(1000)
  const alpha = sim.node('alpha')
  await alpha.publish('x', 'old', { expiry: 500 })
  await sim.run(1000)
  const early = listen(sim.node('bravo'), 'x', 10)
  await sim.run(1000)
  sim.partition(['alpha'], ['bravo'])
  await sim.run(5000)
  await alpha.publish('x', 'short', { expiry: 500 })
  await alpha.publish('x', 'long', { expiry: 60_000 })
  await sim.run(1000)
  sim.heal()
  await sim.run(5000)
  t.deepEqual(early.values, ['long'])
  const { incarnation } = alpha
  t.deepEqual(early.gaps, [{ from: 'alpha', incarnation, topic: 'x', first: 2, last: 2, reason: 'expired' }])
})

test('T3, T6: a keepFor() node serves the missed messages and the history of a crashed publisher', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'keeper', 'bravo', 'late'], seed: 1 })
  sim.node('keeper').keepFor('site/#')
  await sim.run(1000)
  const early = listen(sim.node('bravo'), '#')
  await sim.run(1000)
  const alpha = sim.node('alpha')
  await alpha.publish('site/a', 1)
  await sim.run(1000)
  sim.partition(['alpha'], ['bravo'])
  await sim.run(5000)
  await alpha.publish('site/a', 2)
  await alpha.publish('other', 2)
  await sim.run(1000)
  sim.crash('alpha')
  await sim.run(20_000)
  t.deepEqual(early.values, [1, 2])
  // Nobody knows whether there was more.
  t.like(early.gaps, [{ from: 'alpha', reason: 'publisher-gone' }])
  const late = listen(sim.node('late'), 'site/+', 1)
  await sim.run(5000)
  t.deepEqual(late.values, [2])
  sim.heal()
  await sim.restart('alpha')
  await sim.run(20_000)
  await sim.node('alpha').publish('site/a', 3)
  await sim.run(1000)
  t.deepEqual(early.values, [1, 2, 3])
  t.deepEqual(late.values, [2, 3])
})

test('MemoryBudget bounds kept messages in bytes, and evicts the newest message of a topic last', (t) => {
  const memory = new MemoryBudget(10_000)
  const quiet = new StreamLog('quiet')
  memory.add(quiet, message(1, { topic: 'quiet' }), 100)
  const busy = new StreamLog('busy')
  for (let seq = 1; seq <= 1000; seq += 1) memory.add(busy, message(seq, { topic: 'busy' }), 100)
  t.true(memory.bytes <= 10_000)
  t.is(quiet.kept.length, 1)
  t.true(busy.kept.length > 20 && busy.kept.at(-1)?.seq === 1000)
  const topics = Array.from({ length: 1000 }, (_, index) => new StreamLog(`t${index}`))
  for (const log of topics) memory.add(log, message(1, { topic: log.topic }), 100)
  t.true(memory.bytes <= 10_000)
  memory.add(busy, message(1001, { topic: 'busy', size: 20_000 }), 100)
  t.is(memory.bytes, 0)
})

test("StreamLog.startFor() finds a subscriber's first sequence number, however much was published since", (t) => {
  const memory = new MemoryBudget()
  const log = new StreamLog('x')
  for (let seq = 1; seq <= 100_000; seq += 1) memory.add(log, message(seq, { at: seq }), 10)
  const now = 100_001
  t.is(log.startFor(now, 0, now), 100_001)
  t.is(log.startFor(99_999, 0, now), 99_999)
  t.is(log.startFor(now, 3, now), 99_998)
  t.is(log.startFor(now, 50, now), 99_991)
  for (const since of [1, 500, 50_000, 90_000]) {
    const start = log.startFor(since, 0, now)
    t.true(start <= since && now - start <= 1.3 * (now - since), `${since}: ${start}`)
  }
})

test('OrderedStreamReader bounds its buffer, and reports dropped messages as "slow" only once they are lost', (t) => {
  const room = new BufferQuota(1000)
  const reader = new OrderedStreamReader('x', 1, room)
  for (let seq = 2; seq <= 100; seq += 1) reader.add(message(seq), seq)
  t.true(room.bytes < 1000 + sizeOf(message(1)))
  t.true(reader.add(message(1)))
  let taken = 1
  while (reader.take() !== undefined) taken += 1
  t.deepEqual([reader.next, reader.lacksUpTo], [taken + 1, 100])
  reader.add(message(100))
  t.deepEqual(reader.skip(99, 'evicted'), { first: taken + 1, last: 99, reason: 'slow' })
  t.is(reader.take()?.seq, 100)
  t.is(room.bytes, 0)
})

test('Subscription yields to the event loop while it runs the handlers for a burst of messages', (t) => {
  let now = 0
  const turns: (() => void)[] = []
  const node = {
    get now() {
      return now
    },
    backlog: (slice: () => void) => () => turns.push(slice),
    isBehind: () => false,
  }
  const onMessage = (): void => {
    now += 1
  }
  const settings = { filter: 'x', history: 0, self: true, isKeeper: false, onMessage, onGap: () => {} }
  const subscription = new Subscription({ host: node }, '1', settings)
  const feed = {
    from: 'alpha',
    incarnation: 1,
    subscription,
    reader: new OrderedStreamReader('x', 1, subscription.quota),
  }
  for (let seq = 1; seq <= 100; seq += 1) {
    subscription.receive(feed, message(seq))
  }
  subscription.run()
  t.true(now < 10, `${now} ms`)
  for (const turn of turns) turn()
  t.is(now, 100)
})

test('a topic that the publisher evicted beyond MAX_TOPICS continues with higher sequence numbers', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  await sim.run(1000)
  const { values, abouts } = listen(sim.node('bravo'), 'x')
  await sim.run(1000)
  const alpha = sim.node('alpha')
  for (const value of [1, 2]) await alpha.publish('x', value)
  await sim.run(1000)
  for (let index = 0; index <= MAX_TOPICS; index += 1) void alpha.publish(`order/${index}`, index)
  await sim.run(1000)
  await alpha.publish('x', 3)
  await sim.run(1000)
  t.deepEqual(values, [1, 2, 3])
  t.true((abouts[2]?.seq ?? 0) > 2)
})

test('T8: packMessages() and unpackMessages() round-trip, and truncated or corrupt bytes never throw', (t) => {
  const body = { type: 'msgpack', bytes: Buffer.from([7]) } as const
  const messages = [
    { topic: 'a/b', seq: 1, at: 40, expiresAt: Number.POSITIVE_INFINITY, body, headers: undefined },
    { topic: '\u6e29\u5ea6', seq: 2 ** 40, at: 100, expiresAt: 900, body, headers: Buffer.from([1, 2]) },
  ]
  const packed = packMessages(5, messages, 100)
  const firstEnd = packMessages(5, messages.slice(0, 1), 100).length
  t.deepEqual(unpackMessages(packed, 100), { incarnation: 5, messages })
  for (let index = 0; index < packed.length; index += 1) {
    const whole = messages.slice(0, index < firstEnd ? 0 : 1)
    t.deepEqual(unpackMessages(packed.subarray(0, index), 100).messages, whole)
    const changed = Buffer.from(packed).fill(0x1f, index, index + 1)
    t.notThrows(() => packMessages(5, unpackMessages(changed, 100).messages, 200))
  }
  for (const wrong of [undefined, 7, ['x'], packMessages(5, [message(0)], 0)])
    t.deepEqual(unpackMessages(wrong, 0).messages, [])
})

test("a peer's malformed topic requests and false sequence numbers do not affect other publishers' messages", async (t) => {
  const bytes = Buffer.from('x')
  await using sim = await simulate({ nodes: ['liar', 'alpha', 'bravo'], seed: 1 })
  const { values, gaps } = listen(sim.node('bravo'), 'x')
  await sim.run(2000)
  const liar = sim.node('liar')
  const { incarnation } = liar
  const last = Number.MAX_SAFE_INTEGER
  for (const [verb, body] of [
    ['zmqnet.topics.messages', [1, 2, 3]],
    ['zmqnet.topics.messages', bytes],
    ['zmqnet.topics.heads', ['liar', incarnation, [['x', last], ['a//b', 1], 7, ['x', -1]]]],
    ['zmqnet.topics.heads', 7],
    ['zmqnet.topics.filters', ['?', ['a//b', 7, '#'], 3]],
    ['zmqnet.topics.fetch', [1, 2, [[], 7]]],
  ] as const)
    liar.call(verb, body, { to: 'bravo' }).catch(() => {})
  await sim.run(5000)
  t.like(gaps, [{ from: 'liar', topic: 'x' }])
  // The times in a request for an earlier process mean nothing to this one.
  const early = liar.call('zmqnet.topics.fetch', ['bravo', 1, [['x', 0, last, 0, 0]], 1], { to: 'bravo' })
  t.like(await sim.settle(early), { clock: sim.node('bravo').incarnation, answers: undefined })
  await sim.node('alpha').publish('x', 'true')
  await sim.run(1000)
  t.deepEqual(values, ['true'])
})

test('nodes that join and leave a running mesh publish and subscribe without gaps', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seeds: ['alpha'], seed: 1, forget: 20_000 })
  const { values, gaps } = listen(sim.node('alpha'), '#')
  const bravo = await sim.add('bravo')
  await bravo.publish('x', 1)
  await sim.run(5000)
  const charlie = await sim.add('charlie')
  const late = listen(charlie, '#', 1)
  await sim.run(5000)
  await bravo.publish('x', 2)
  await sim.run(1000)
  await sim.stop('bravo')
  await sim.run(60_000)
  await charlie.publish('x', 3)
  await sim.run(1000)
  t.deepEqual(values, [1, 2, 3])
  t.deepEqual(late.values, [1, 2, 3])
  // A planned stop is no reason to worry.
  t.deepEqual([...gaps, ...late.gaps], [])
})

test('T7: a program that starts, publishes and ends at once loses nothing', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seeds: ['alpha'], seed: 1 })
  const heard = ['alpha', 'bravo'].map((name) => listen(sim.node(name), '#'))
  await sim.run(1000)
  for (let value = 0; value < 20; value += 1) {
    const name = `script-${value}`
    const script = await sim.add(name)
    await sim.settle(script.ready())
    t.like(await sim.settle(script.publish('x', value, { until: 'all' })), { ok: true, behind: [] })
    void script.publish('y', value)
    await sim.stop(name)
  }
  await sim.run(20_000)
  const all = Array.from({ length: 20 }, (_, value) => [value, value]).flat()
  for (const { values, gaps } of heard) t.deepEqual([values, gaps], [all, []])
})

test('T7: messages that a slow subscriber has not received when their publisher closes are reported as a gap', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  let count = 0
  const gaps: Gap[] = []
  const handle = (): Promise<void> => {
    count += 1
    return new Promise((resolve) => sim.after(10, resolve))
  }
  void sim.node('bravo').subscribe('x', handle, { onGap: (gap) => gaps.push(gap) })
  await sim.run(1000)
  // More than waits for a slow handler, and more than is sent to a peer that confirms nothing.
  for (let index = 0; index < 300; index += 1) void sim.node('alpha').publish('x', Buffer.alloc(150_000))
  await sim.stop('alpha')
  await sim.run(30_000)
  const missing = gaps.reduce((sum, { first = 0, last = 0 }) => sum + last - first + 1, 0)
  t.is(count + missing, 300)
  t.true(missing > 0 && missing < 300, `${missing} missing`)
})

test('T4: a stalled subscriber is listed in "behind", delays no other node, and gets all messages later', async (t) => {
  const seen: Record<string, number[]> = { bravo: [], charlie: [] }
  const setup = (node: Node, name: string): void => {
    if (name !== 'alpha') void node.subscribe('x', (value) => seen[name]?.push(value))
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'charlie'], seed: 1, setup })
  await sim.run(2000)
  sim.stall('bravo', 10_000)
  const behind: (readonly string[])[] = []
  for (let value = 1; value <= 50; value += 1) {
    behind.push((await sim.settle(sim.node('alpha').publish('x', value), 100)).behind)
    await sim.run(100)
    t.is(seen.charlie?.at(-1), value)
  }
  t.deepEqual([behind[0], behind.at(-1)], [[], ['bravo']])
  await sim.run(10_000)
  t.deepEqual(seen.bravo, seen.charlie)
})

test('a slow handler gets all received messages, even long after their publisher has restarted', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const values: number[] = []
  void sim.node('bravo').subscribe('x', (value) => {
    values.push(value)
    return new Promise<void>((resolve) => sim.after(1000, resolve))
  })
  await sim.run(1000)
  const published = Array.from({ length: 30 }, (_, index) => index)
  for (const value of published) void sim.node('alpha').publish('x', value)
  await sim.stop('alpha')
  await sim.restart('alpha')
  await sim.run(40_000)
  t.deepEqual(values, published)
})

test('T1: a joining subscriber calls peers() once, not once for each peer', async (t) => {
  const nodes = Array.from({ length: 8 }, (_, index) => `node-${index}`)
  let lists = 0
  const start: typeof startNode = async (settings, world) => {
    const node = await startNode(settings, world)
    const { peers } = hostOf(node)
    hostOf(node).peers = () => {
      lists += 1
      return peers()
    }
    void withFeatures(node).subscribe('x', () => {})
    return node
  }
  await using sim = await simulate({ nodes, seed: 1, startNode: start })
  await sim.run(900)
  t.is(lists, nodes.length)
  t.is((await sim.settle(sim.node('node-0').publish('x', 1, { until: 'all' }))).acked.length, 7)
})

test('a Buffer may be modified after publish(), even while its message is still queued', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const alpha = sim.node('alpha')
  const { values } = listen(alpha, 'x')
  const bytes = Buffer.alloc(1)
  // The second one waits until the node has met its mesh, and the third one for its stamp.
  for (const [index, options] of [{}, { until: 0 }, { retain: true }].entries())
    void alpha.publish('x', bytes.fill(index + 1), options)
  bytes.fill(0)
  await sim.run(5000)
  const late = listen(sim.node('bravo'), 'x', 3)
  await sim.run(1000)
  for (const got of [values, late.values]) t.deepEqual(got, [Buffer.of(1), Buffer.of(2), Buffer.of(3)])
})
