/** The turn budget grows while as many handlers end as begin. A relay for a client must not upset that count. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

test("for relayed client calls, noteAsyncHandler counts only the program's handlers, not the relay", async (t) => {
  const events: string[] = []
  const wrapProcess = (name, settings, world) => {
    if (name === 'planner') world.clock.noteAsyncHandler = (event) => events.push(event)
    return [settings, world]
  }
  const sim = await simulate({ seed: 1, nodes: ['planner'], wrapProcess })
  t.teardown(() => sim.close())
  sim.node('planner').handle('route', async () => 'found')
  const client = await sim.client('planner')
  await sim.settle(Promise.all(Array.from({ length: 10 }, () => client.call('route'))))
  const countOf = (kind: string) => events.filter((event) => event === kind).length
  t.deepEqual(['began', 'ended'].map(countOf), [10, 10])
})
