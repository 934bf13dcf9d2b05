/** An engine that answers late has not been absent (P11). */

import test from 'ava'
import { META } from '../../../../src/features/store/server/records.ts'
import { changed } from '../../../soak/store/plants.ts'
import { Restorable } from '../../../soak/store/restorable.ts'
import { scene } from './scene.ts'

for (const delayMs of [1100, 2100])
  test(`P11: an engine latency of ${delayMs} ms is not taken for an outage, so no new store generation starts`, async (t) => {
    const seen = { isSlow: false, generations: 0 }
    const late = async (answer) => {
      const result = await answer
      if (seen.isSlow) await sim.sleep(delayMs)
      return result
    }
    const change = (engine) => ({
      read: (range, ms) => late(engine.read(range, ms)),
      commit(transaction, ms) {
        if (transaction.writes.some(({ key }) => key === META)) seen.generations += 1
        return late(engine.commit(transaction, ms))
      },
    })
    const { source } = new Restorable()
    const { sim, storeOf } = await scene(t, { wrapStore: () => changed(source, change, async () => {}) })
    seen.isSlow = true
    await sim.run(5000)
    const putAll = () => sim.settle(Promise.all(['a', 'b', 'c'].map((name) => storeOf(name).put(name, 1))))
    // The first late answer did come after a silence.
    for (const name of ['a', 'b']) await sim.settle(storeOf(name).put(name, 0))
    seen.generations = 0
    for (let round = 0; round < 4; round += 1) {
      await sim.run(3300)
      await putAll()
    }
    t.is(seen.generations, 0)
  })
