/** How the calls and needs of a node follow the members, and what that costs. */

import test from 'ava'
import type { Node } from '../../../src/index.ts'
import { hostOf } from '../../../src/node/host.ts'
import { simulate } from '../../../src/sim/index.ts'

const VERBS = ['crop', 'print', 'resize']

test('an idle caller does not rescan the members when handlers change, but its next call is routed correctly', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name === 'bravo') for (const verb of VERBS) node.handle(verb, () => name)
  }
  const nodes = ['alpha', 'bravo', 'charlie']
  await using sim = await simulate({ nodes, seed: 1, setup, needs: { alpha: VERBS } })
  await sim.run(1500)
  const alpha = sim.node('alpha')
  for (const verb of VERBS) t.is(await sim.settle(alpha.call(verb)), 'bravo')

  const host = hostOf(alpha)
  const { members } = host
  let looks = 0
  const counted = (): ReturnType<typeof members> => {
    looks += 1
    return members()
  }
  Object.assign(host, { members: counted })
  sim.node('charlie').handle('crop', () => 'charlie')
  await sim.run(1000)
  t.is(looks, 0)

  sim.node('bravo').unhandle('crop')
  await sim.run(1000)
  t.is(await sim.settle(alpha.call('crop')), 'charlie')
})
