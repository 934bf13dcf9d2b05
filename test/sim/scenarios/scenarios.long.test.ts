/** The scenarios convict a bad node, and say how to see it again. */

import test from 'ava'
import type { NodeSettings } from '../../../src/config/settings.ts'
import type { Node } from '../../../src/node/api/node.ts'
import { startNode } from '../../../src/node/member/node.ts'
import type { World } from '../../../src/node/runtime/world.ts'
import { startNaiveNode } from '../naive-node.ts'
import { runScenario } from './scenarios.ts'

test('the "lossy" scenario detects a faulty node that runs a handler again for retries and duplicates', async (t) => {
  const verdict = await runScenario('lossy', 1, { startNode: startNaiveNode })
  t.true(verdict.faults.some((fault) => /^no handler runs twice.*in one run of it/.test(fault)))
  t.false(
    verdict.faults.some((fault) => fault.startsWith('acked and missing')),
    'its tallies are right',
  )
})

test('the "trouble" scenario detects a faulty node whose calls settle after their deadline', async (t) => {
  const verdict = await runScenario('trouble', 1, { startNode: startNaiveNode })
  t.true(verdict.faults.some((fault) => /^every operation settles.*later than/.test(fault)))
})

test('runScenario gives identical traces for the same seed, and a different one for another seed', async (t) => {
  const first = await runScenario('trouble', 11)
  const second = await runScenario('trouble', 11)
  const other = await runScenario('trouble', 12)
  t.is(second.simulation.traceHash(), first.simulation.traceHash())
  t.not(other.simulation.traceHash(), first.simulation.traceHash())
})

// Serial, so that the first run is really alone.
test.serial(
  'a scenario gives the same trace whether it runs alone or concurrently with others',
  async (t) => {
    const alone = await runScenario('lossy', 21)
    const together = await Promise.all([
      runScenario('lossy', 21),
      runScenario('trouble', 22),
      runScenario('lossy', 23),
    ])
    t.is(together[0].simulation.traceHash(), alone.simulation.traceHash())
  },
)

test('the "lossy" scenario detects a faulty node whose close() leaves timers and sockets open', async (t) => {
  const pretend = async (settings: NodeSettings, world: World): Promise<Node> => {
    const node = await startNode(settings, world)
    return new Proxy(node, {
      get: (target, key) => {
        const value = Reflect.get(target, key, target)
        if (key === 'close') return () => Promise.resolve()
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
  }
  const { faults } = await runScenario('lossy', 1, { startNode: pretend })
  const held = faults.filter((fault) =>
    /^a closed node holds nothing: .* left an alarm, open sockets$/.test(fault),
  )
  t.true(held.length >= 3, faults.join('; '))
})
