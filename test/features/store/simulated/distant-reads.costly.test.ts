/** P19: the reads that a member relays for its clients, counted in round trips to a distant store. */

import test from 'ava'
import { scene, times } from './scene.ts'

const ROUND_TRIP_MS = 80

async function distant(t, value: unknown = 1) {
  const { sim, storeOf } = await scene(t, { nodes: ['a', 'b'], store: ['a'] })
  await sim.settle(storeOf('a').put('price', value))
  const clients = await Promise.all(times(100, () => sim.client('b')))
  const read = (key) => Promise.all(clients.map(({ store }) => store.get(key)))
  await sim.settle(read('price'))
  const delayMs = [ROUND_TRIP_MS / 2, ROUND_TRIP_MS / 2]
  sim.setFaults({ delayMs }, { from: 'a', to: 'b' })
  sim.setFaults({ delayMs }, { from: 'b', to: 'a' })
  await sim.run(2000)
  await sim.settle(clients[0].store.get('price'))
  const countRoundTrips = async () => {
    const startedAt = sim.now
    const endedAt = await sim.settle(read('price').then(() => sim.now))
    return Math.floor((endedAt - startedAt) / ROUND_TRIP_MS)
  }
  return { sim, storeOf, read, countRoundTrips }
}

test('P19: small reads by 100 clients take one round trip to a distant store, also after an idle period', async (t) => {
  const { sim, countRoundTrips } = await distant(t, Buffer.alloc(4000))
  const counts = [await countRoundTrips(), await countRoundTrips()]
  await sim.run(2000)
  t.deepEqual([...counts, await countRoundTrips()], [1, 1, 1])
})

test('P19: large reads that follow small ones do not starve calls on a slow link', async (t) => {
  const { sim, storeOf, read } = await distant(t)
  await sim.settle(storeOf('a').put('photo', Buffer.alloc(100_000)))
  sim.node('a').handle('ping', () => 'pong')
  sim.setFaults({ bytesPerSecond: 500_000 }, { from: 'a', to: 'b' })
  const photos = read('photo')
  await sim.run(500)
  t.is(await sim.settle(sim.node('b').call('ping', null, { to: 'a', deadline: 3000 })), 'pong')
  const sizes = (await sim.settle(photos, 60_000)).map(({ value }) => value.length)
  t.deepEqual(sizes, Array(100).fill(100_000))
})
