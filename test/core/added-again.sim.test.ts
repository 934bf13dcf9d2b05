/**
 * A node forgets a peer and meets it again, while the peer still remembers the numbers of its earlier calls.
 */

import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

test('R1: a call to a peer that was removed and added again runs, and gets its own reply', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seeds: ['alpha'], seed: 1 })
  const alpha = sim.node('alpha')
  const handled: unknown[] = []
  sim.node('bravo').handle('echo', (body) => {
    handled.push(body)
    return body
  })
  const echo = (body: string) => sim.settle(alpha.call('echo', body, { to: 'bravo' }))
  await sim.run(1000)
  t.is(await echo('before'), 'before')

  sim.partition(['alpha'], ['bravo'])
  await sim.run(10_000)
  await sim.settle(alpha.forget('bravo'))
  t.deepEqual(alpha.peers(), [])
  sim.heal()
  await sim.run(15_000)

  t.is(await echo('after'), 'after')
  t.deepEqual(handled, ['before', 'after'])
})
