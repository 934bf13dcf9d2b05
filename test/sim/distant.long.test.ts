/** Hosts that are far apart: a round trip takes a second. */

import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

const NAMES = ['alpha', 'bravo', 'charlie']

for (const secure of [false, true]) {
  test(`a mesh with a 1 s round-trip time forms and has no link outages, ${secure ? 'with' : 'without'} encryption`, async (t) => {
    for (let seed = 0; seed < 20; seed += 1) {
      const sim = await simulate({ seed, nodes: NAMES, secure, network: { delayMs: [495, 505] } })
      const views = () => NAMES.flatMap((name) => sim.node(name).peers())
      await sim.runUntil(
        () => views().every(({ link, state }) => link === 'open' && state === 'alive'),
        15_000,
      )
      await sim.run(120_000)
      t.deepEqual(
        views().map(({ state, busy, outages }) => [state, busy, outages.count]),
        Array(6).fill(['alive', false, 0]),
        `seed ${seed}`,
      )
      for (const name of NAMES) t.is(sim.node(name).status().counters.resets, 0, `seed ${seed}`)
      await sim.close()
    }
  })
}
