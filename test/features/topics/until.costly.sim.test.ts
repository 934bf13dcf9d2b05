/** What `until` with 'all', 'majority' and a number says about a message. In the simulator. */

import test from 'ava'
import { scene } from './groups/scene.ts'

const MIB = Buffer.alloc(1024 * 1024)
const ALL = { until: 'all' } as const
const SEEDS = { seeds: ['shop'] }

test("T20: until: 'all' gives ok: false while a subscriber that the publisher never reached is stalled", async (t) => {
  const { sim } = await scene(t, ['a'], SEEDS)
  await sim.settle(sim.node('a').subscribe('orders/+', () => {}))
  await sim.run(100)
  sim.stall('a', 8000)
  const script = await sim.add('script')
  t.like(await sim.settle(script.publish('orders/1', 1, ALL)), { ok: false, acked: [], behind: ['a'] })
  t.like(await sim.settle(script.publish('orders/1', 2, { until: 0 })), { ok: true })
  await sim.run(15_000)
  t.like(await sim.settle(script.publish('orders/1', 3, ALL)), { ok: true, acked: ['a'], behind: [] })
})

test("T20: until: 'all' succeeds despite a stalled member without subscriptions and a crashed subscriber", async (t) => {
  const { sim } = await scene(t, ['a', 'b'], SEEDS)
  await sim.settle(sim.node('b').subscribe('orders/+', () => {}))
  await sim.run(100)
  sim.stall('a', 8000)
  sim.crash('b')
  const script = await sim.add('script')
  t.like(await sim.settle(script.publish('orders/1', 1, ALL)), { ok: true, acked: [], behind: [] })
})

test('T20: a client\'s own node counts toward a numeric "until" only if it has a receiving subscription', async (t) => {
  const { sim, join } = await scene(t, [])
  const client = await sim.client('shop')
  const publish = (party, until) => sim.settle(party.publish('orders/1', 1, { until }))
  t.like(await publish(client, 1), { ok: false, acked: [] })
  const shop = sim.node('shop')
  await sim.settle(shop.subscribe('orders/+', () => {}, { self: false }))
  const ended = await sim.settle(shop.subscribe('orders/+', () => {}))
  ended.close()
  t.like(await publish(client, 1), { ok: false, acked: [] })
  await join(await sim.client('shop'))
  t.like(await publish(client, 1), { ok: true, acked: ['shop'], behind: [] })
  t.like(await publish(client, 2), { ok: false, acked: ['shop'] })
  for (const until of ['all', 'majority']) t.deepEqual((await publish(client, until)).acked, [])
  t.like(await publish(sim.node('shop'), 1), { ok: false })
})

for (const [keeper, until] of [
  ['a', 'all'],
  ['shop', 'all'],
  ['shop', 1],
] as const)
  test(`G13: a full keeper on node "${keeper}" does not acknowledge a publish() with until: ${until}`, async (t) => {
    const { sim } = await scene(t, ['a'])
    sim.node(keeper).keepFor('orders/+', { group: 'mail' })
    const client = await sim.client('shop')
    await sim.run(1000)
    const results = []
    for (let count = 0; count < 23; count += 1)
      results.push(await sim.settle(client.publish('orders/1', MIB, { until }), 900))
    t.is(results.filter(({ ok }) => ok).length, 20)
    t.like(results.at(-1), { ok: false, acked: [], behind: [keeper] })
  })

test('G13: a group replica acknowledges a message as fast as a plain subscriber does', async (t) => {
  const { sim, join } = await scene(t, ['a'], { network: { delayMs: [50, 50] } })
  await join('a')
  await sim.settle(sim.node('a').subscribe('plain', () => {}))
  await sim.run(1000)
  const msOf = async (topic) => {
    const start = sim.now
    t.like(await sim.settle(sim.node('shop').publish(topic, 1, ALL)), { ok: true, acked: ['a'] })
    return sim.now - start
  }
  t.true((await msOf('orders/1')) <= (await msOf('plain')))
})
