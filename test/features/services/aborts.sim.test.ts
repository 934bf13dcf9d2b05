/** V7: which aborted calls count against a worker in the circuit breaker. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

/** Each handler takes the milliseconds that `durationOf(worker, body)` returns. */
async function start(t, durationOf) {
  const setup = (node, name) => {
    if (name !== 'web') node.handle('work', (body) => sim.sleep(durationOf(name, body), name))
  }
  const sim = await simulate({ seed: 1, nodes: ['web', 'a', 'b'], setup })
  t.teardown(() => sim.close())
  await sim.run(2000)
  const [web, avoided] = [sim.node('web'), []]
  web.on('provider:avoided', ({ peer }) => avoided.push(peer))
  const call = (body, abortMs) => {
    const controller = new AbortController()
    sim.after(abortMs, () => controller.abort(), 'web')
    return web.call('work', body, { signal: controller.signal }).catch(({ code }) => code)
  }
  for (let count = 0; count < 10; count += 1) await sim.settle(call('warm', 9000))
  /** Makes 40 calls in turn, and returns how many were aborted. */
  const countAborts = async (abortMs) => {
    let aborts = 0
    for (let count = 0; count < 40; count += 1) if (await sim.settle(call('real', abortMs))) aborts += 1
    await sim.run(10)
    return aborts
  }
  return { sim, call, countAborts, avoided }
}

const stuckAt = (usualMs) => (name, body) => (name === 'a' && body === 'real' ? 1_000_000 : usualMs)

test('V7: the circuit breaker opens for a stuck worker whose overdue calls are aborted by their signals', async (t) => {
  const { countAborts, avoided } = await start(t, stuckAt(1))
  t.true((await countAborts(150)) <= 7)
  t.deepEqual(avoided, ['a'])
})

for (const [when, usualMs, abortMs] of [
  ['within 100 ms', 1, 90],
  ['within twice the median latency', 200, 350],
])
  test(`V7: calls aborted ${when} do not open the circuit breaker of a worker`, async (t) => {
    const { countAborts, avoided } = await start(t, stuckAt(usualMs))
    t.true((await countAborts(abortMs)) > 7)
    t.deepEqual(avoided, [])
  })

test('V7: aborted overdue calls do not open the circuit breaker if the worker answered a later call', async (t) => {
  const { sim, call, avoided } = await start(t, (_, body) => (body === 'long' ? 5000 : 1))
  const long = Promise.all(Array.from({ length: 20 }, () => call('long', 1000)))
  await sim.run(100)
  await sim.settle(Promise.all(Array.from({ length: 20 }, () => call('short', 500))))
  t.deepEqual([...new Set(await sim.settle(long))], ['ABORTED'])
  await sim.run(10)
  t.deepEqual(avoided, [])
})

test('V7: one abort of many overdue calls does not open the circuit breaker', async (t) => {
  const { sim, call, avoided } = await start(t, (_, body) => (body === 'long' ? 5000 : 1))
  await sim.settle(Promise.all(Array.from({ length: 20 }, () => call('long', 1000))))
  await sim.run(10)
  t.deepEqual(avoided, [])
})
