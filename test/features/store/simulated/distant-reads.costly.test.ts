/** P19: the reads that a member relays for its clients, counted in round trips to a distant store. */

import test from 'ava'
import { scene, times } from './scene.ts'

const ROUND_TRIP_MS = 80

async function distant(t) {
  const { sim, storeOf } = await scene(t, { nodes: ['a', 'b'], store: ['a'] })
  await sim.settle(storeOf('a').put('price', 1))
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
  return { sim, countRoundTrips }
}

test('P19: the window for small reads doubles in each round trip, and restarts after idle', async (t) => {
  const { sim, countRoundTrips } = await distant(t)
  const counts = [await countRoundTrips(), await countRoundTrips(), await countRoundTrips()]
  await sim.run(2000)
  t.deepEqual([...counts, await countRoundTrips()], [4, 2, 1, 4])
})
