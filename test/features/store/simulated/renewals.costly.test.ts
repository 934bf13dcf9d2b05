/**
 * Many locks at a time, on an engine that commits only so many transactions in a second (P12).
 */

import test from 'ava'
import { changed } from '../../../soak/store/plants.ts'
import { holder, scene, times } from './scene.ts'

const COMMIT_MS = 5
const TTL_MS = 2000

async function slowScene(t) {
  let freeAt = 0
  const slow = (engine) => ({
    async commit(transaction, ms) {
      freeAt = Math.max(freeAt, made.sim.now) + COMMIT_MS
      await made.sim.sleep(freeAt - made.sim.now)
      return await engine.commit(transaction, ms)
    },
  })
  const change = (engine) => ({
    commit: (transaction, ms) => (made ? slow(engine) : engine).commit(transaction, ms),
  })
  let made: Awaited<ReturnType<typeof scene>> | undefined
  made = await scene(t, { wrapStore: (source) => changed(source, change, async () => {}) })
  return made
}

test('P12: 300 locks stay held although their renewal rate exceeds the commit rate of the engine', async (t) => {
  const { sim } = await slowScene(t)
  const { store } = await sim.client('c')
  const holders = times(300, (index) => holder(sim, store, `x${index}`, { ttl: TTL_MS }))
  await sim.run(3 * TTL_MS)
  t.is(holders.filter(({ lock }) => lock?.held).length, 300)
})

test('P12: unlock() of one lock does not affect the other locks in its renewal batch', async (t) => {
  const { sim, storeOf } = await scene(t)
  const holders = times(5, (index) => holder(sim, storeOf('c'), `x${index}`, { ttl: TTL_MS }))
  await sim.run(TTL_MS)
  await sim.settle(storeOf('d').unlock('x2', holders[2].lock.token))
  await sim.run(TTL_MS / 2)
  t.regex(holders[2].error.message, /the store has freed it/)
  await sim.run(2 * TTL_MS)
  t.deepEqual(
    holders.map(({ lock }) => lock.held),
    [true, true, false, true, true],
  )
})
