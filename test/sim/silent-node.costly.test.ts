/** A client whose node falls silent: the connection is half-open, or the event loop is blocked. */

import test from 'ava'
import type { Client, Node } from '../../src/index.ts'
import { type Simulation, simulate } from '../../src/sim/index.ts'

const TARGETS = {
  'may fail over': { seeds: ['alpha'] },
  'has move: false': { seeds: ['alpha'], move: false },
  'connects by node name': 'alpha',
} as const

async function start(target: Parameters<Simulation['client']>[0], secure = false) {
  const setup = (node: Node, name: string): void => {
    node.handle('who', () => name)
  }
  const sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, store: true, secure, setup })
  const client = await sim.client(target)
  await sim.run(3000)
  return { sim, client }
}

function hold(sim: Simulation, client: Client, ms: number): Promise<boolean> {
  return client.store.lock('door', async (lock) => {
    await sim.sleep(ms)
    return lock.held
  })
}

function resetsIn(sim: Simulation): readonly string[] {
  return sim.trace.filter((line) => /client-1.* reset tcp/.test(line))
}

for (const secure of [false, true])
  for (const [kind, target] of Object.entries(TARGETS))
    test(`H7: a client that ${kind} replaces a half-open link, and keeps its call and lock (secure: ${secure})`, async (t) => {
      const started = await start(target, secure)
      await using sim = started.sim
      const { client } = started
      const held = hold(sim, client, 15_000)
      await sim.run(3000)
      sim.forgetConnections('client-1')
      t.is(await sim.settle(client.call('who', undefined, { to: 'alpha' }), 3000), 'alpha')
      t.true(await sim.settle(held))
      t.is(client.node, 'alpha')
      t.is(resetsIn(sim).length, 1)
    })

test("H7: a long call runs once and gets its reply within 3 s when the client's link becomes half-open", async (t) => {
  const started = await start('alpha')
  await using sim = started.sim
  let runs = 0
  sim.node('alpha').handle('long', () => new Promise((resolve) => sim.after(1000, () => resolve(++runs))))
  const answer = started.client.call('long', undefined, { timeout: 600_000 })
  await sim.run(500)
  sim.forgetConnections('client-1')
  t.is(await sim.settle(answer, 3000), 1)
})

test('H7: a client that only subscribes replaces a half-open link within 6.5 s, and misses no message', async (t) => {
  const started = await start('alpha')
  await using sim = started.sim
  const got: unknown[] = []
  const note = (each: unknown): void => void got.push(each)
  await sim.settle(started.client.subscribe('x', note, { onGap: note }))
  for (const value of [1, 2, 3, 4]) {
    await sim.run(3000)
    sim.forgetConnections('client-1')
    await sim.settle(sim.node('alpha').publish('x', value))
    await sim.runUntil(() => got.length >= value, 6500)
  }
  t.deepEqual(got, [1, 2, 3, 4])
})

for (const secure of [false, true])
  test(`H7: a client keeps its link to a node whose event loop stalls repeatedly (secure: ${secure})`, async (t) => {
    const started = await start({ seeds: ['alpha'] }, secure)
    await using sim = started.sim
    for (const ms of [1600, 2100, 3000, 8000]) {
      sim.stall('alpha', ms)
      t.is(await sim.settle(started.client.call('who', undefined, { to: 'alpha' })), 'alpha')
    }
    t.is(started.client.node, 'alpha')
    t.deepEqual(resetsIn(sim), [])
  })

for (const afterMs of [100, 2000, 3200, 3400, 6500])
  test(`N6: a client fails over and keeps its lock when its node begins a 40 s stall after ${afterMs} ms`, async (t) => {
    const started = await start({ seeds: ['alpha'] })
    await using sim = started.sim
    const { client } = started
    const held = hold(sim, client, 25_000)
    await sim.run(afterMs)
    sim.stall('alpha', 40_000)
    await sim.run(8500)
    t.is(client.node, 'alpha')
    t.true(await sim.settle(held))
    t.is(client.node, 'bravo')
    t.is(await sim.settle(client.call('who')), 'bravo')
  })

test('N6: a client renews its lock through a standby node during a stall, but stays with its own node', async (t) => {
  const started = await start({ seeds: ['alpha'] })
  await using sim = started.sim
  const { client } = started
  const held = hold(sim, client, 20_000)
  await sim.run(2500)
  sim.stall('alpha', 8500)
  t.is(await sim.settle(client.call('who', undefined, { to: 'alpha' })), 'alpha')
  t.true(await sim.settle(held))
  t.is(client.node, 'alpha')
  t.true(sim.trace.some((line) => /client-1.* hang up tcp:\/\/bravo/.test(line)))
})

for (const afterMs of [3000, 3200, 3300])
  test(`N6: a client keeps its lock through a high-latency standby node when its node stalls after ${afterMs} ms`, async (t) => {
    const started = await start({ seeds: ['alpha'] })
    await using sim = started.sim
    sim.setFaults({ delayMs: [430, 430] }, { from: 'client-1', to: 'bravo' })
    sim.setFaults({ delayMs: [430, 430] }, { from: 'bravo', to: 'client-1' })
    const held = hold(sim, started.client, 12_000)
    await sim.run(afterMs)
    sim.stall('alpha', 6000)
    t.true(await sim.settle(held))
  })

for (const afterMs of [2000, 3200])
  test(`N6: a client with a lagging event loop keeps its lock when its node stalls after ${afterMs} ms`, async (t) => {
    const started = await start({ seeds: ['alpha'] })
    await using sim = started.sim
    const held = hold(sim, started.client, 12_000)
    await sim.run(afterMs)
    sim.stall('alpha', 8000)
    for (let turn = 0; turn < 20; turn += 1) {
      sim.stall('client-1', 350)
      await sim.run(400)
    }
    t.true(await sim.settle(held))
  })

for (const secure of [false, true])
  test(`H7: two members replace their half-open links, and a client keeps its lock (secure: ${secure})`, async (t) => {
    const started = await start('alpha', secure)
    await using sim = started.sim
    const held = hold(sim, started.client, 15_000)
    await sim.run(3000)
    sim.forgetConnections('alpha')
    sim.forgetConnections('bravo')
    const there = sim.node('alpha').call('who', undefined, { to: 'bravo' })
    const back = sim.node('bravo').call('who', undefined, { to: 'alpha' })
    t.deepEqual(await sim.settle(Promise.all([there, back]), 6000), ['bravo', 'alpha'])
    t.true(await sim.settle(held))
  })
