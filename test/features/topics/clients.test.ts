/** T5: a client publishes and subscribes through its node. */

import test from 'ava'
import type { Gap } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'
import { authorityOf } from '../../../src/sim/keys.ts'
import {
  errorOf,
  HANGS_MS,
  LogLines,
  peersOf,
  portOf,
  rerouted,
  startClient,
  startMesh,
  startNode,
  until,
} from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'

test('T5: a value that a client published before it closed reaches a later subscriber with history: 1', async (t) => {
  const mesh = await startMesh(t, ['alpha', 'bravo'])
  const first = await startClient(t, 'alpha', { peers: mesh.peers })
  t.like(await first.publish('site/a', { on: true }), { seq: 1, ok: true })
  await first.close()
  const second = await startClient(t, 'bravo', { peers: mesh.peers })
  const messages = await second.subscribe('site/#', { history: 1 })
  const { value, topic, from } = (await messages.next()).value
  t.deepEqual([value, topic, from], [{ on: true }, 'site/a', 'alpha'])
  await messages.return()
  await second.close()
})

test('T5: a client gets each message once and in order, also when its link breaks', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const client = await sim.client('bravo')
  await sim.run(1000)
  const values: number[] = []
  const gaps: Gap[] = []
  await sim.settle(client.subscribe('x', (value) => values.push(value), { onGap: (gap) => gaps.push(gap) }))
  const all = Array.from({ length: 200 }, (_, index) => index)
  for (const value of all) {
    if (value === 50) sim.partition(['client-1'], ['bravo'])
    if (value === 100) sim.heal()
    await sim.node('alpha').publish('x', value, { keep: 1000 })
    await sim.run(100)
  }
  await sim.run(30_000)
  t.deepEqual(values, all)
  t.deepEqual(gaps, [])
  sim.crash('bravo')
  await sim.restart('bravo')
  await sim.run(60_000)
  t.deepEqual(gaps, [{ from: 'bravo', reason: 'interrupted' }])
  await sim.node('alpha').publish('x', 200)
  await sim.run(1000)
  t.deepEqual(values, [...all, 200])
  await sim.settle(client.close())
})

test("T5: clients that share an invitation and a name each get only their own subscription's messages", async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1, secure: true })
  const values: Record<string, unknown[]> = { x: [], y: [] }
  for (const [topic, got] of Object.entries(values)) {
    const client = await sim.client('alpha')
    t.is(client.name, 'client')
    await sim.settle(client.subscribe(topic, (value) => got.push(value)))
  }
  for (const topic of ['x', 'y', 'x']) await sim.node('alpha').publish(topic, `on ${topic}`)
  await sim.run(1000)
  t.deepEqual(values, { x: ['on x', 'on x'], y: ['on y'] })
})

test('T5: a client with a slow handler gets all messages, also when there is a gap meanwhile', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const client = await sim.client('alpha')
  const values: unknown[] = []
  const gaps: Gap[] = []
  let release = (): void => {}
  const onMessage = (value: unknown): unknown => {
    values.push(value)
    return values.length > 1 ? undefined : new Promise<void>((resolve) => (release = resolve))
  }
  await sim.settle(client.subscribe('x', onMessage, { onGap: (gap) => gaps.push(gap) }))
  await sim.node('bravo').publish('x', 'first')
  await sim.run(1000)
  const all = Array.from({ length: 1500 }, (_, index) => index)
  for (const value of all) await sim.node('alpha').publish('x', value, { keep: 5000 })
  sim.crash('bravo')
  await sim.run(20_000)
  release()
  await sim.run(20_000)
  t.deepEqual(values, ['first', ...all])
  t.like(gaps, [{ from: 'bravo', reason: 'publisher-gone' }])
})

test('T5: a client gets the next message when its handler throws, and the error is in its log', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const client = await sim.client('alpha')
  const values: unknown[] = []
  const onMessage = (value: unknown): void => {
    values.push(value)
    throw new Error('no disk')
  }
  await sim.settle(client.subscribe('x', onMessage))
  for (const value of [1, 2, 3]) await sim.node('alpha').publish('x', value)
  await sim.run(1000)
  t.deepEqual(values, [1, 2, 3])
  t.regex(
    sim.trace.join('\n'),
    /client-1 .*the handler of "x" failed on a message from alpha: Error: no disk/,
  )
})

test('T5: a client gets nested, binary and undefined values, and large ones arrive or are reported as gaps', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const client = await sim.client('alpha')
  const nested = Array.from({ length: 31 }).reduce<unknown>((inner) => [inner], 1)
  const large = Array.from({ length: 20 }, () => Buffer.alloc(4_000_000))
  const published = [nested, undefined, Buffer.from('binary'), ...large, 'last']
  const values: unknown[] = []
  const gaps: Gap[] = []
  let release = (): void => {}
  const onMessage = (value: unknown): unknown => {
    values.push(value)
    return values.length > 1 ? undefined : new Promise<void>((resolve) => (release = resolve))
  }
  await sim.settle(client.subscribe('x', onMessage, { onGap: (gap) => gaps.push(gap) }))
  for (const value of published) {
    await sim.settle(sim.node('alpha').publish('x', value))
    await sim.run(100)
  }
  release()
  await sim.run(20_000)
  // The node does not keep everything that is so large, and the client learns what is missing.
  const missing = gaps.reduce((sum, { first = 0, last = 0 }) => sum + last - first + 1, 0)
  t.is(values.length + missing, published.length)
  t.deepEqual(values.slice(0, 3), published.slice(0, 3))
  t.is(values.at(-1), 'last')
})

test('T5: a client\'s subscription survives restarts of its node, and reports an "interrupted" gap for each', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const client = await sim.client('alpha')
  const gaps: Gap[] = []
  const messages = await sim.settle(client.subscribe('x', { onGap: (gap) => gaps.push(gap) }))
  const first = messages.next()
  // A node that says goodbye is expected back soon, and one that crashes is not.
  for (const end of [() => sim.stop('alpha'), () => sim.crash('alpha')]) {
    await end()
    await sim.run(200_000)
    await sim.restart('alpha')
    await sim.run(60_000)
  }
  t.deepEqual(gaps, Array(2).fill({ from: 'alpha', reason: 'interrupted' }))
  await sim.node('alpha').publish('x', 1)
  t.like(await sim.settle(first), { done: false, value: { value: 1 } })
})

test("T5: a revoked client's subscription iterator rejects with REFUSED, and handler subscriptions log their end", async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1, secure: true })
  const client = await sim.client('alpha')
  const messages = await sim.settle(client.subscribe('x'))
  await sim.settle(client.subscribe('y', () => {}))
  await sim.settle(client.subscribe('z', () => {}, { group: 'mail' }))
  const next = errorOf(t, messages.next())
  const statement = authorityOf(1, 'sim').revoke('client', 0)
  await sim.settle(sim.node('alpha').call('zmqnet.revoke', { name: 'client', statement }, { to: 'alpha' }))
  t.like(await sim.settle(next), { code: 'REFUSED' })
  await sim.run(1000)
  t.regex(sim.trace.join('\n'), /the subscription to "y" has ended: .*revoked/)
  t.regex(sim.trace.join('\n'), /the subscription to "z" in the group "mail" has ended: .*revoked/)
})

test('T5: a client gets everything also when its handler takes minutes', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const client = await sim.client('alpha')
  const got: unknown[] = []
  const onMessage = (value: unknown): Promise<void> => {
    got.push(value)
    return new Promise((resolve) => sim.after(200_000, resolve))
  }
  await sim.settle(client.subscribe('x', onMessage, { onGap: (gap) => got.push(gap) }))
  for (const value of [1, 2, 3]) {
    await sim.node('alpha').publish('x', value)
    await sim.run(100_000)
  }
  await sim.run(200_000)
  t.deepEqual(got, [1, 2, 3])
})

test("a client's invalid topic or filter rejects with INVALID_ARGUMENT, without handler:failed on its node", async (t) => {
  const peers = await peersOf(['alpha'])
  const node = await startNode(t, { name: 'alpha', peers })
  const failures: unknown[] = []
  node.on('handler:failed', (event) => failures.push(event))
  const client = await startClient(t, 'alpha', { peers })
  t.like(await errorOf(t, client.publish('', 1)), {
    code: 'INVALID_ARGUMENT',
    message: 'Cannot publish on "": it is empty',
  })
  t.like(await errorOf(t, client.subscribe('a/#/b')), {
    code: 'INVALID_ARGUMENT',
    message: 'Cannot subscribe to "a/#/b": # is only allowed as the last level',
  })
  t.deepEqual(failures, [])
})

test("T5: a client's publish() and subscribe() reject with NOT_ALLOWED unless its invitation allows them", async (t) => {
  const { authority, peers, invite } = await secureFiles(t, ['alpha'])
  await startNode(t, { name: 'alpha', peers, invite: invite('alpha') })
  const start = (name: string, allow: string[]) =>
    startClient(t, 'alpha', { peers, invite: authority.invite(name, { client: true, allow }).line })
  const sensor = await start('sensor', ['publish'])
  t.is((await sensor.publish('x', 1)).seq, 1)
  t.is((await errorOf(t, sensor.subscribe('x'))).code, 'NOT_ALLOWED')
  const screen = await start('screen', ['subscribe'])
  const messages = await screen.subscribe('x', { history: 1 })
  t.like((await messages.next()).value, { value: 1 })
  await messages.return()
  t.is((await errorOf(t, screen.publish('x', 1))).code, 'NOT_ALLOWED')
})

test('T5: a client that closes while disconnected reports a "closed" gap', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const client = await sim.client('alpha')
  const gaps: Gap[] = []
  await sim.settle(client.subscribe('x', () => {}, { onGap: (gap) => gaps.push(gap) }))
  sim.crash('alpha')
  await sim.run(3000)
  await sim.settle(client.close())
  t.deepEqual(gaps, [{ from: 'alpha', reason: 'closed' }])
})

test('T5: a client\'s first publish() with "until" is not overtaken by its next one on another topic', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const client = await sim.client('alpha')
  const values: string[] = []
  await sim.settle(sim.node('bravo').subscribe('#', (value) => values.push(value)))
  await sim.run(1000)
  await sim.settle(Promise.all([client.publish('a', 'data', { until: 'all' }), client.publish('b', 'done')]))
  await sim.run(1000)
  t.deepEqual(values, ['data', 'done'])
})

for (const retained of [false, true]) {
  test(`T5: an abort signal rejects subscribe() with ABORTED while no node is reachable (retained: ${retained})`, async (t) => {
    await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
    sim.crash('alpha')
    const client = await sim.client({ seeds: ['alpha'] })
    const values: unknown[] = []
    const stop = new AbortController()
    const subscribing = client.subscribe('x', (value) => values.push(value), {
      retained,
      signal: stop.signal,
    })
    await sim.run(500)
    stop.abort()
    await t.throwsAsync(sim.settle(subscribing, 10), { code: 'ABORTED' })
    await sim.restart('alpha')
    await sim.run(5000)
    t.like(await sim.settle(client.publish('x', 1)), { ok: true })
    await sim.run(1000)
    t.deepEqual(values, [])
  })
}

test('T5: a subscribe-only client with no node to fail over to replaces a half-open connection', async (t) => {
  const peers = { ...(await peersOf(['alpha'])), tickMs: 50 }
  const alpha = await startNode(t, { name: 'alpha', peers, sockets: 'libzmq' })
  const proxy = await TcpProxy.start(t, portOf(peers, 'alpha'))
  const client = await startClient(t, 'alpha', { peers: rerouted(peers, { alpha: proxy.address }) })
  const values: unknown[] = []
  await client.subscribe('x', (value) => values.push(value))
  proxy.stallPresent()
  await alpha.publish('x', 1)
  // How soon is checked on virtual time, in sim/silent-node.costly.test.ts.
  await until(() => values.length > 0, 'the message arrives', 3 * HANGS_MS)
  t.deepEqual(values, [1])
})

test('T5: a client with no node to fail over to loses no message when it reconnects to a stalled node', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const client = await sim.client('alpha')
  const got: unknown[] = []
  await sim.settle(client.subscribe('x', (value) => got.push(value), { onGap: (gap) => got.push(gap) }))
  await sim.run(1000)
  await sim.node('alpha').publish('x', 1)
  sim.stall('alpha', 15_000)
  await sim.run(15_000)
  await sim.node('alpha').publish('x', 2)
  await sim.run(5000)
  t.deepEqual(got, [1, 2])
})

test('subscribe() on a node or client warns of a "*" wildcard, and matches it literally', async (t) => {
  const peers = await peersOf(['alpha'])
  const logs = [new LogLines(), new LogLines()]
  const alpha = await startNode(t, { name: 'alpha', peers, log: logs[0] })
  const client = await startClient(t, 'alpha', { peers, log: logs[1] })
  const topics: string[] = []
  for (const each of [alpha, client]) await each.subscribe('site.*', (_, { topic }) => topics.push(topic))
  for (const log of logs) t.is(log.matching(/^warn .*"site\.\*" takes "\*" as text.*use \+/).length, 1)
  for (const topic of ['site.a', 'site.*']) await alpha.publish(topic, 1)
  await until(() => topics.length === 2, 'both have a message')
  t.deepEqual(topics, ['site.*', 'site.*'])
})
