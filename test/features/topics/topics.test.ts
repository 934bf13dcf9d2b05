/** Topics on real sockets: what users of the library see. */

import { once } from 'node:events'
import test from 'ava'
import { connect, createNode, type Gap, type Received } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'
import { errorOf, HANGS_MS, peersOf, startMesh, startNode } from '../../support/mesh.ts'
import { atDeadline } from '../../support/steady-clock.ts'

/** Collects values until there are as many as wanted. */
function collector<T>() {
  const values: T[] = []
  let wanted = Number.POSITIVE_INFINITY
  let resolve = (): void => {}
  return {
    values,
    add: (value: T): void => {
      values.push(value)
      if (values.length >= wanted) resolve()
    },
    reach: (count: number): Promise<void> => {
      wanted = count
      return new Promise((done, fail) => {
        const cancel = atDeadline(HANGS_MS, () => fail(new Error(`only ${values.length} of ${count}`)))
        resolve = () => {
          cancel()
          done()
        }
        if (values.length >= count) resolve()
      })
    },
  }
}

test('a subscriber gets what is published on topics that match, in order', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const seen = collector<readonly [unknown, string, string, number]>()
  await bravo.subscribe('site/+/temperature', (value, { topic, from, seq }) =>
    seen.add([value, topic, from, seq]),
  )
  await alpha.publish('site/kitchen/temperature', 21.5)
  await alpha.publish('site/kitchen/humidity', 40)
  await alpha.publish('site/kitchen/temperature', 21.6)
  await alpha.publish('site/hall/temperature', { celsius: 18 })
  await seen.reach(3)
  t.deepEqual(
    seen.values.filter(([, topic]) => topic === 'site/kitchen/temperature'),
    [
      [21.5, 'site/kitchen/temperature', 'alpha', 1],
      [21.6, 'site/kitchen/temperature', 'alpha', 2],
    ],
  )
  t.deepEqual(seen.values.at(2), [{ celsius: 18 }, 'site/hall/temperature', 'alpha', 1])
})

test('a late subscriber with history: 1 gets the newest value of each topic', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  for (let index = 1; index <= 5; index += 1) {
    await alpha.publish('site/a', index)
    await alpha.publish('site/b', -index)
  }
  const newest = new Map<string, unknown>()
  const seen = collector<unknown>()
  const onMessage = (value: unknown, { topic }: { topic: string }): void => {
    newest.set(topic, value)
    if (Math.abs(value as number) === 5) seen.add(value)
  }
  await bravo.subscribe('site/#', onMessage, { history: 1 })
  await seen.reach(2)
  t.deepEqual([...newest].sort(), [
    ['site/a', 5],
    ['site/b', -5],
  ])
})

test('a node receives its own messages, unless it subscribes with self: false', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']) })
  const [own, others] = [collector<number>(), collector<number>()]
  await alpha.publish('x', 0)
  await alpha.subscribe('x', own.add)
  await alpha.subscribe('x', others.add, { self: false })
  await alpha.publish('x', 1)
  await alpha.publish('x', 2)
  await own.reach(2)
  t.deepEqual(own.values, [1, 2])
  t.deepEqual(others.values, [])
})

test('each of several handlers with overlapping filters is called once, and may change the subscriptions', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const [wide, narrow, late] = [collector<number>(), collector<number>(), collector<number>()]
  await bravo.subscribe('#', wide.add)
  const first = await bravo.subscribe('a/+', async (value) => {
    narrow.add(value)
    first.close()
    await bravo.subscribe('a/b', late.add)
    await bravo.publish('done', 0)
  })
  await alpha.publish('a/b', 1)
  await wide.reach(2)
  await alpha.publish('a/b', 2)
  await late.reach(1)
  await wide.reach(3)
  t.deepEqual(wide.values, [1, 0, 2])
  t.deepEqual(narrow.values, [1])
  t.is(late.values.at(-1), 2)
})

test('a subscription iterator yields messages in order, and ends on its abort signal, break or close()', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const ending = new AbortController()
  const messages = await bravo.subscribe('x', { signal: ending.signal })
  for (let index = 0; index < 5; index += 1) await alpha.publish('x', index)
  const seen: Received[] = []
  for await (const message of messages) {
    seen.push(message)
    if (seen.length === 5) ending.abort()
  }
  t.deepEqual(
    seen.map(({ value, seq }) => [value, seq]),
    [0, 1, 2, 3, 4].map((value) => [value, value + 1]),
  )
  const others = await bravo.subscribe('x', { history: 2 })
  let first: unknown
  for await (const { value } of others) {
    first = value
    break
  }
  // It may begin a little earlier than it has to.
  t.true((first as number) <= 3)
  t.deepEqual(await others.next(), { done: true, value: undefined })
  const last = await bravo.subscribe('x')
  const end = last.next()
  await bravo.close()
  t.deepEqual(await end, { done: true, value: undefined })
})

test('publish() with "until" lists the acknowledging nodes in acked, and gives ok: false if too few', async (t) => {
  const { alpha, bravo, charlie } = await startMesh(t, ['alpha', 'bravo', 'charlie'])
  const seen = collector<number>()
  for (const node of [bravo, charlie]) await node.subscribe('x', seen.add)
  await alpha.publish('x', 1)
  await seen.reach(2)
  const all = await alpha.publish('x', 2, { until: 'all' })
  t.deepEqual(
    { ...all, acked: [...all.acked].sort() },
    { seq: 2, ok: true, acked: ['bravo', 'charlie'], behind: [] },
  )
  t.like(await alpha.publish('x', 3, { until: 3 }), { seq: 3, ok: false })
  let hasTurned = false
  setImmediate(() => {
    hasTurned = true
  })
  t.like(await alpha.publish('nobody', 3, { until: 'all' }), { seq: 1, ok: true, acked: [] })
  t.true(hasTurned, 'a loop that waits for the first subscriber lets others run')
})

test("a loop that awaits publish() with until: 'all' yields to the event loop in each iteration", async (t) => {
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']) })
  let turns = 0
  const count = (): void => {
    turns += 1
    next = setImmediate(count)
  }
  let next = setImmediate(count)
  t.teardown(() => clearImmediate(next))
  const body = Buffer.alloc(40_000)
  for (let round = 1; round <= 20; round += 1) {
    for (let index = 0; index < 3; index += 1) void alpha.publish('x', body)
    await alpha.publish('x', body, { until: 'all' })
    t.true(turns >= round - 1, `${turns} turns in ${round} rounds`)
  }
})

test('a message published just before close() is delivered', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const seen = collector<number>()
  await bravo.subscribe('x', seen.add)
  await alpha.publish('x', 1)
  await seen.reach(1)
  await alpha.publish('x', 2)
  await alpha.close({ drain: HANGS_MS })
  await seen.reach(2)
  t.deepEqual(seen.values, [1, 2])
})

test('publish() calls pending at close() resolve, and later publish() and subscribe() reject with CLOSED', async (t) => {
  const { alpha } = await startMesh(t, ['alpha', 'bravo'])
  const large = Buffer.alloc(1024 * 1024)
  const last = [alpha.publish('x', 1, { until: 'all' }), alpha.publish('x', large)]
  const closed = alpha.close({ drain: HANGS_MS })
  t.deepEqual(
    (await Promise.all(last)).map(({ ok }) => ok),
    [true, true],
  )
  await closed
  t.is((await errorOf(t, alpha.publish('x', 1))).code, 'CLOSED')
  t.is((await errorOf(t, alpha.subscribe('x'))).code, 'CLOSED')
})

test('close() rejects an invalid drain with INVALID_ARGUMENT, and the node keeps running', async (t) => {
  const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
  const client = await connect({ seeds: [alpha.address], log: false })
  for (const closed of [alpha, client])
    for (const drain of [Number.NaN, -1, '1s' as never])
      t.is((await errorOf(t, closed.close({ drain }))).code, 'INVALID_ARGUMENT')
  alpha.handle('who', () => 'alpha')
  t.is(await bravo.call('who'), 'alpha')
  await client.close({ drain: 0 })
})

test('publish(), subscribe() and defineTopic() reject invalid topics, filters and options with the reason', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']) })
  for (const [action, message] of [
    [() => alpha.publish('', 1), /^Cannot publish on "": it is empty/],
    [() => alpha.publish('x'.repeat(65_536), 1), /1024 characters/],
    [() => alpha.publish('a/+', 1), /only for filters/],
    [() => alpha.subscribe('a/#/b', () => {}), /^Cannot subscribe to "a\/#\/b": # is only allowed/],
    [() => alpha.subscribe('a', () => {}, { history: -1 }), /"history" must be a whole number/],
    [() => alpha.publish('a', 1, { keep: 1e9 }), /"keep" must be a whole number/],
    [() => alpha.publish('a', 1, { expiry: 0 }), /"expiry" must be a number of milliseconds/],
    [() => alpha.publish('a', () => {}), /^Cannot publish on "a": /],
    [() => alpha.publish('a', 1, { until: 'most' as never }), /"until" must be 'all', 'majority', a number/],
    [() => alpha.publish('a', 1, null as never), /^Cannot publish on "a": the options must be an object/],
    [() => alpha.subscribe('a', null as never), /^Cannot subscribe to "a": the options must be an object/],
    [() => alpha.subscribe('a', () => {}, null as never), /the options must be an object/],
    [() => alpha.subscribe('a', { onGap: 1 as never }), /"onGap" must be a function; found 1/],
    [async () => alpha.defineTopic('a', {} as never), /^Cannot define "a": the schema/],
  ] as const) {
    const error = await errorOf(t, action() as Promise<unknown>)
    t.is(error.code, 'INVALID_ARGUMENT')
    t.regex(error.message, message)
  }
  t.is((await errorOf(t, alpha.publish('a', Buffer.alloc(5_000_000)))).code, 'TOO_LARGE')
  t.is((await errorOf(t, alpha.subscribe('a', { signal: AbortSignal.abort() }))).code, 'ABORTED')
})

test('a value that does not match the schema of its topic is refused, and the error names the field', async (t) => {
  const alpha = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']) })
  alpha.defineTopic('site/+', {
    '~standard': {
      validate: (value) => {
        const { celsius } = value as { celsius?: unknown }
        if (typeof celsius === 'number') return { value: { celsius, unit: 'C' } }
        return { issues: [{ message: 'Expected a number', path: ['celsius'] }] }
      },
    },
  })
  const seen = collector<unknown>()
  await alpha.subscribe('#', seen.add)
  const error = await errorOf(t, alpha.publish('site/a', { celsius: '20' }))
  t.is(error.code, 'INVALID_ARGUMENT')
  t.regex(error.message, /on "site\/a": the value does not match its schema: celsius: Expected a number/)
  await alpha.publish('site/a', { celsius: 20 })
  await alpha.publish('other', 'x')
  await seen.reach(2)
  t.deepEqual(seen.values, [{ celsius: 20, unit: 'C' }, 'x'])
})

test('messages evicted before a slow subscriber got them are reported to onGap and as a topic:gap event', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const [alpha, bravo] = [sim.node('alpha'), sim.node('bravo')]
  const [gaps, events, seen] = [collector<Gap>(), collector<unknown>(), collector<number>()]
  bravo.on('topic:gap', events.add)
  // It is kept back until the publisher has evicted what it lacks.
  let release = (): void => {}
  const held = new Promise<void>((resolve) => {
    release = resolve
  })
  const handle = async (value: Buffer) => {
    seen.add(value[0] ?? 0)
    await held
  }
  await sim.settle(bravo.subscribe('x', handle, { onGap: gaps.add }))
  await sim.run(1000)
  const count = 100
  for (let index = 1; index <= count; index += 1)
    await sim.settle(
      alpha.publish('x', Buffer.alloc(300_000, index), { keep: 2, until: 'all', whenSlow: 'skip' }),
    )
  release()
  await sim.runUntil(() => seen.values.includes(count))
  const [{ first = 0, last = 0, reason, from, topic } = {} as Gap] = gaps.values
  t.deepEqual({ reason, from, topic, last }, { reason: 'slow', from: 'alpha', topic: 'x', last: count - 2 })
  const expected = [...Array.from({ length: first - 1 }, (_, index) => index + 1), count - 1, count]
  t.deepEqual(seen.values, expected)
  t.like(events.values[0], { kind: 'topic:gap', filter: 'x', from: 'alpha', first, last, reason: 'slow' })
})

test('an aborted subscription gets no further message or gap, not even the history that it was fetching', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const ending = new AbortController()
  const late: unknown[] = []
  const note = (what: unknown): unknown => late.push(what)
  void sim.node('bravo').subscribe('x', () => ending.abort(), { history: 5 })
  void sim.node('bravo').subscribe('x', note, { history: 5, signal: ending.signal, onGap: note })
  for (const value of [1, 2, 3]) void sim.node('alpha').publish('x', value)
  await sim.run(30_000)
  t.true(ending.signal.aborted)
  t.deepEqual(late, [])
})

test.serial('a gap without an onGap handler or listener emits a process warning with a remedy', async (t) => {
  await using node = await createNode({ name: 'alpha', bind: '127.0.0.1:0' })
  const warned = once(process, 'warning')
  for (const value of [1, 2]) await node.publish('x', value, { keep: 1 })
  await node.subscribe('x', () => {}, { history: 2 })
  t.regex((await warned)[0].message, /on "x" are missing: evicted; publish with a higher keep/)
})
