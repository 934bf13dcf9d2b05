/** U13: a node pushes small messages to its clients, and the long poll confirms and repairs. */

import test from 'ava'
import { encodeBody } from '../../../../src/core/wire/body.ts'
import { decodePush, encodePush } from '../../../../src/features/topics/clients/items.ts'
import { FilterIndex } from '../../../../src/features/topics/protocol/filters.ts'
import type { Gap, SubscribeOptions } from '../../../../src/index.ts'
import { type Simulation, simulate } from '../../../../src/sim/index.ts'

async function subscribed(sim: Simulation, options: SubscribeOptions = {}) {
  const client = await sim.client('alpha')
  const values: unknown[] = []
  const gaps: Gap[] = []
  const onGap = (gap: Gap): void => void gaps.push(gap)
  await sim.settle(client.subscribe('x', (value) => values.push(value), { onGap, ...options }))
  await sim.run(100)
  return { client, values, gaps }
}

function requests(sim: Simulation): number {
  return sim.trace.filter((line) => line.includes('zmqnet.subscribe')).length
}

test('U13: messages pushed to a client cause no poll requests, and an idle subscription causes few', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const { values } = await subscribed(sim)
  const before = requests(sim)
  t.true(before > 0)
  for (const value of [1, 2, 3, 4]) {
    await sim.node('alpha').publish('x', value)
    await sim.run(3000)
    t.is(values.at(-1), value)
  }
  t.is(requests(sim), before)
  await sim.run(60_000)
  t.true(requests(sim) <= 2 * before)
})

test('U13: small and large messages keep their order when frames are lost, duplicated or reordered', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const { values, gaps } = await subscribed(sim)
  sim.setFaults({ loss: 0.03, duplicate: 0.1, reorder: 0.2 })
  const all = Array.from({ length: 300 }, (_, index) => `${index}`.padEnd(index % 50 === 49 ? 9000 : 1))
  for (const value of all) {
    await sim.node('alpha').publish('x', value)
    await sim.run(10)
  }
  await sim.runUntil(() => values.length >= all.length, 300_000)
  t.deepEqual([values, gaps], [all, []])
})

test('U13: a pushed message that was lost with its connection arrives once the client reconnects', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const { values, gaps } = await subscribed(sim)
  sim.forgetConnections('client-1')
  await sim.node('alpha').publish('x', 1)
  await sim.run(7000)
  t.deepEqual([values, gaps], [[1], []])
})

test("U13: a client's subscription survives a 50 s partition that starts late in a long poll", async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const { values, gaps } = await subscribed(sim)
  await sim.run(24_000)
  sim.partition(['client-1'], ['alpha'])
  await sim.node('alpha').publish('x', 1)
  await sim.run(50_000)
  sim.heal()
  await sim.run(20_000)
  t.deepEqual([values, gaps], [[1], []])
})

test("U13: a closing node gets its client's acknowledgment of pushed messages, and stops within 1 s", async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const { values } = await subscribed(sim)
  await sim.run(4000)
  await sim.node('alpha').publish('x', 1)
  await sim.run(100)
  const startedAt = sim.now
  await sim.stop('alpha')
  t.deepEqual(values, [1])
  t.true(sim.now - startedAt < 1000)
})

test('U13: a subscriber that mutates or transfers a received Buffer affects no other subscriber', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const got: string[] = []
  const change = (value: Buffer): void => {
    got.push(value.toString())
    value.fill(0)
  }
  await sim.settle(sim.node('alpha').subscribe('x', change))
  const { client, values } = await subscribed(sim)
  await sim.settle(client.subscribe('x', change))
  await sim.settle((await sim.client('alpha')).subscribe('x', change))
  await sim.run(1000)
  for (const name of ['alpha', 'bravo']) await sim.settle(sim.node(name).publish('x', Buffer.from('bytes')))
  await sim.run(1000)
  t.deepEqual([...got, ...values.map(String)], Array(8).fill('bytes'))
  const buffer = (values[0] as Buffer).buffer as ArrayBuffer
  // Node.js 20 copies what is untransferable. In later versions, each value has memory of its own.
  structuredClone(buffer, { transfer: [buffer] })
  t.is(String(values[1]), 'bytes')
})

test('U13: encodePush() encodes a message only once, and decodePush() returns undefined for malformed input', (t) => {
  const about = { topic: 'x', from: 'alpha', incarnation: 1, seq: 1, ageMs: 0, headers: {} }
  for (const value of [undefined, 'text', Buffer.alloc(300, 7)]) {
    const item = { body: encodeBody(value), about }
    const first = encodePush(item)
    t.is(encodePush({ ...item }), first)
    t.deepEqual([...(first?.body.bytes ?? [1])], [...item.body.bytes])
    t.deepEqual(decodePush(first?.encoded as Uint8Array)?.about, about)
  }
  t.is(decodePush(Uint8Array.of(0xc1)), undefined)
  const body = encodeBody(1)
  for (const wrong of [null, 1, {}, { about }, { body }, { body, about: { ...about, headers: null } }])
    t.is(decodePush(encodeBody(wrong).bytes), undefined)
})

test.serial('adding a subscription to a topic does not scan all of its existing subscriptions', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  await sim.run(1000)
  for (const name of ['alpha', 'bravo']) await sim.settle(sim.node(name).publish('x', 0))
  await sim.run(1000)
  const { match } = FilterIndex.prototype
  t.teardown(() => Object.assign(FilterIndex.prototype, { match }))
  let visited = 0
  FilterIndex.prototype.match = function (topic) {
    const found = match.call(this, topic)
    visited += found.length
    return found
  }
  let got = 0
  for (let count = 0; count < 200; count += 1) await sim.settle(sim.node('alpha').subscribe('x', () => got++))
  t.true(visited < 2000, `${visited} visits`)
  for (const name of ['alpha', 'bravo']) await sim.settle(sim.node(name).publish('x', 1))
  await sim.run(1000)
  t.is(got, 400)
})
