/** Time in which a process stands still counts against no other process. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

const WORK_MS = 100
const numbers = (count) => Array.from({ length: count }, (_, index) => index)

function pauseAll(sim, names, ms) {
  for (const name of names) sim.pause(name)
  sim.after(ms, () => {
    for (const name of names) sim.resume(name)
  })
}

for (const group of [undefined, 'mail'])
  test(`a client's ${group ? 'group' : 'subscription'} misses no message when all processes pause for 2 minutes`, async (t) => {
    await using sim = await simulate({ seed: 1, nodes: ['hub', 'shop'] })
    const web = await sim.client('hub')
    const got = []
    const handle = (id) => got.push(id) && sim.sleep(WORK_MS, 'client-1')
    await sim.settle(web.subscribe('orders', handle, { group, onGap: ({ reason }) => got.push(reason) }))
    await sim.run(2000)
    for (const id of numbers(20)) {
      if (id === 5) pauseAll(sim, ['hub', 'shop', 'client-1'], 120_000)
      await sim.run(id === 5 ? 120_001 : 20)
      await sim.settle(sim.node('shop').publish('orders', id))
    }
    await sim.run(10_000)
    t.deepEqual(got, numbers(20))
  })

const HOLDUPS = {
  'a pause of all processes': (sim) => pauseAll(sim, ['hub', 'worker', 'client-1'], 120_000),
  'a busy reading member': (sim) => sim.stall('hub', 70_000),
  'a busy worker': (sim) => sim.stall('worker', 70_000),
}

for (const [holdup, strike] of Object.entries(HOLDUPS))
  for (const role of ['member', 'client'])
    test(`a stream with an upload from a ${role} completes despite ${holdup}`, async (t) => {
      await using sim = await simulate({ seed: 1, nodes: ['hub', 'worker'] })
      const client = await sim.client('hub')
      const [reader, name] = role === 'client' ? [client, 'client-1'] : [sim.node('hub'), 'hub']
      sim.node('worker').handle('echo', async function* (_, { input }) {
        for await (const row of input) yield await sim.sleep(WORK_MS * 3, 'worker').then(() => row)
      })
      async function* rows() {
        for (const row of numbers(20)) yield await sim.sleep(WORK_MS * 2, name).then(() => row)
      }
      await sim.run(2000)
      sim.after(1500, () => strike(sim))
      const got = []
      const read = async () => {
        for await (const row of reader.stream('echo', null, { input: rows(), idle: 100_000 })) got.push(row)
      }
      await sim.settle(read(), 300_000)
      t.deepEqual(got, numbers(20))
    })

test('a large reply completes although both nodes pause for 60 s during its transfer', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['a', 'b'], network: { bytesPerSecond: 1e6 } })
  sim.node('b').handle('file', () => Buffer.alloc(3e6))
  await sim.run(2000)
  sim.after(1000, () => pauseAll(sim, ['a', 'b'], 60_000))
  const reply = sim.node('a').call('file', null, { to: 'b', timeout: 100_000, retries: 0 })
  t.is((await sim.settle(reply, 200_000)).length, 3e6)
})
