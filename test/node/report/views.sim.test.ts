/** What `status()` shows of a node's seeds. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

for (const secure of [false, true])
  test(`status().seeds shows a problem only while the seed's node is down (secure: ${secure})`, async (t) => {
    const nodes = ['alpha', 'bravo']
    await using sim = await simulate({ seed: 1, nodes, seeds: nodes, secure, network: { delayMs: [1, 2] } })
    const seed = () => {
      const { seeds } = sim.node('alpha').status()
      return seeds.find(({ address }) => address.endsWith('bravo:7000'))
    }
    const away = { answeredBy: '', problem: 'refused' }
    await sim.run(1000)
    await sim.stop('bravo')
    await sim.run(8000)
    t.like(seed(), away)
    await sim.restart('bravo')
    await sim.run(60_000)
    t.like(seed(), { answeredBy: 'bravo', problem: '' })
    await sim.stop('bravo')
    await sim.run(8000)
    t.like(seed(), away)
  })
