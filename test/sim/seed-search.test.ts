/** A client with several seeds, of which the first ones do not answer. */

import test from 'ava'
import type { Node } from '../../src/index.ts'
import { startNode } from '../../src/node/member/node.ts'
import { simulate } from '../../src/sim/index.ts'

const seeds = ['alpha', 'bravo', 'charlie']

function start(nodes = seeds, secure = false) {
  const setup = (node: Node, name: string): void => {
    node.handle('who', () => name)
  }
  return simulate({ nodes, seed: 1, secure, setup })
}

for (const secure of [false, true])
  for (const move of [false, true])
    test(`H8: a new client skips two stalled seeds and uses the third (secure: ${secure}, move: ${move})`, async (t) => {
      await using sim = await start(seeds, secure)
      sim.stall('alpha', 30_000)
      sim.stall('bravo', 30_000)
      const client = await sim.client({ seeds, move })
      t.is(await sim.settle(client.call('who'), 3000), 'charlie')
    })

test('H8: a new client waits for a stalled seed when all other seeds are down', async (t) => {
  await using sim = await start()
  sim.crash('bravo')
  sim.crash('charlie')
  sim.stall('alpha', 5000)
  const client = await sim.client({ seeds })
  t.is(await sim.settle(client.call('who'), 5200), 'alpha')
})

test('H8: a client drops its dial to a stalled seed only once when the other seed is of another network', async (t) => {
  const nodes = ['bravo', 'alpha']
  await using sim = await simulate({
    nodes,
    seed: 1,
    startNode: (settings, world) =>
      startNode(settings.name === 'alpha' ? { ...settings, network: 'other' } : settings, world),
  })
  sim.stall('bravo', 6000)
  const client = await sim.client({ seeds: nodes })
  await sim.settle(client.ping(), 6200)
  t.is(sim.trace.filter((line) => /client-1 reset .*bravo/.test(line)).length, 1)
})

test('H8: after a long outage of all 12 seeds, a client reaches whichever seed restarts within 3 s', async (t) => {
  const many = [...'abcdefghijkl']
  await using sim = await start(many)
  for (const name of many) sim.crash(name)
  const client = await sim.client({ seeds: many })
  for (const name of ['l', 'c', 'g']) {
    await sim.run(20_000)
    await sim.restart(name)
    t.is(await sim.settle(client.call('who'), 3000), name)
    sim.crash(name)
  }
})

test('H8: a client with several high-latency seeds connects to one, and then stops dialing', async (t) => {
  await using sim = await start(seeds, true)
  const client = await sim.client({ seeds, move: false })
  sim.setFaults({ delayMs: [700, 700] }, { from: 'client-1' })
  await sim.settle(client.ping())
  await sim.run(1000)
  const isDialing = (line: string): boolean => /client-1.* (dial|reset|hang up) /.test(line)
  t.true(sim.trace.some(isDialing))
  const before = sim.trace.length
  await sim.run(20_000)
  t.deepEqual(sim.trace.slice(before).filter(isDialing), [])
})
