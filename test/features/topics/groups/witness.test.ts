/** A member that outlives all replicas of a group reports their loss (G21). */

import test from 'ava'
import { scene } from './scene.ts'

const warningsOf = (sim, pattern) => sim.trace.filter((line) => / log warn/.test(line) && pattern.test(line))

for (const [end, next, expected] of [
  ['crash', 'a', ['group-lost']],
  ['crash', 'shop', ['group-lost']],
  ['stop', 'a', []],
])
  test(`G21: after a ${end} of the only worker, the next one at "${next}" gets ${expected[0] ?? 'no gap'}`, async (t) => {
    const { sim, join, gaps } = await scene(t, ['a'])
    await join('a')
    await sim.run(1000)
    await sim[end]('a')
    await sim.restart('a')
    await join(next)
    await sim.run(5000)
    t.deepEqual(
      gaps.map(({ reason }) => reason),
      expected,
    )
    t.deepEqual(warningsOf(sim, /All replicas|no worker/), [])
  })

test('G21: a member that was blocked during the election reports the loss itself', async (t) => {
  const { sim, join, gaps } = await scene(t, ['a', 'b'])
  await join('a')
  await sim.run(1000)
  sim.stall('shop', 15_000)
  for (const name of ['a', 'b']) sim.crash(name)
  await sim.restart('b')
  await join('b')
  await sim.run(30_000)
  t.is(gaps.length + warningsOf(sim, /All replicas/).length, 1)
})

for (const keeps of [false, true])
  test(`G21: a publisher ${keeps ? 'with keepFor loses nothing' : 'warns once'} when its group has no worker`, async (t) => {
    const { sim, join, publish, faults } = await scene(t, ['a'])
    if (keeps) sim.node('shop').keepFor({ group: 'mail' })
    await join('a')
    await sim.run(1000)
    sim.crash('a')
    await sim.run(2000)
    await publish(5)
    t.is(warningsOf(sim, /no worker.*keepFor\(\{ group: 'mail' \}\)/).length, keeps ? 0 : 1)
    await sim.restart('a')
    await join('a')
    if (keeps) t.deepEqual(await faults(), {})
  })

test('G21: the epochs give way when other metadata needs their space', async (t) => {
  const { sim, join } = await scene(t, ['a'])
  await join('a')
  const fieldCount = () => sim.node('a').members()[0].announced['zmqnet.groups'][0].length
  t.is(fieldCount(), 5)
  t.throws(() => {
    for (let size = 16_000; size < 17_000; size += 1) sim.node('a').announce('filler', 'x'.repeat(size))
  })
  t.is(fieldCount(), 4)
})
