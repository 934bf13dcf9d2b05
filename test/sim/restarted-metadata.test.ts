/** A restarted member can answer a survivor's dial long before its own dial brings its new metadata. */

import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

/** The new "worker" has answered the dial of "shop". It has no address of "shop", so it dials only now. */
async function restarted() {
  const sim = await simulate({
    seed: 1,
    nodes: ['shop', 'worker'],
    network: { delayMs: [5, 5] },
    wrapProcess: (name, settings, world) => [
      name === 'worker' ? { ...settings, peers: [] } : settings,
      world,
    ],
  })
  sim.node('worker').handle('work', () => 'old')
  sim.node('worker').announce('build', 1)
  sim.node('worker').setLabels({ color: 'blue' })
  await sim.run(3000)
  sim.crash('worker')
  await sim.restart('worker')
  const worker = sim.node('worker')
  worker.handle('work', () => 'new')
  const view = () => sim.node('shop').peers()[0]
  await sim.runUntil(() => view().incarnation === worker.incarnation)
  return { sim, view }
}

test('a restarted peer shows no metadata of its former incarnation', async (t) => {
  const { sim, view } = await restarted()
  await using _ = sim
  const { handles, announced, labels } = view()
  t.deepEqual({ handles, announced, labels }, { handles: [], announced: {}, labels: {} })
  await sim.run(3000)
  t.deepEqual(view().handles, ['work'])
})

test('calls are routed to a restarted peer before its new metadata arrives', async (t) => {
  const { sim } = await restarted()
  await using _ = sim
  const shop = sim.node('shop')
  const replies = [shop.call('work', 0, { wait: 0 }), shop.call('work', 0, { to: 'worker' })]
  t.deepEqual(await sim.settle(Promise.all(replies)), ['new', 'new'])
})
