/** M11: a seed that has restarted knows that it may not have met its mesh yet. */

import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

async function restartedSeed(t, nodes) {
  const got = []
  const setup = (node, name) => node.handle('note', () => void got.push(name))
  const sim = await simulate({ seed: 1, nodes, seeds: ['s'], setup })
  t.teardown(() => sim.close())
  await sim.run(10_000)
  await sim.stop('s')
  await sim.run(20_000)
  return { sim, got, restart: () => sim.restart('s').then(() => sim.node('s')) }
}

test('M11: the broadcast of a seed that has just restarted waits for its members', async (t) => {
  const { sim, got, restart } = await restartedSeed(t, ['s', 'a', 'b'])
  const seed = await restart()
  t.like(await sim.settle(seed.broadcast('note')), { ok: true, expected: 2 })
  t.deepEqual(got.sort(), ['a', 'b'])
})

test('M11: a seed that has just restarted holds a publication for its members, also if it closes', async (t) => {
  const { sim, got, restart } = await restartedSeed(t, ['s', 'a'])
  await sim.settle(sim.node('a').subscribe('t', (value) => void got.push(value)))
  const seed = await restart()
  await sim.settle(seed.publish('t', 1))
  await sim.stop('s')
  t.deepEqual(got, [1])
})

test('M11: a broadcast that reaches nobody is not ok in the first 4 s of a seed, and is ok later', async (t) => {
  const { sim, restart } = await restartedSeed(t, ['s'])
  const seed = await restart()
  await sim.settle(seed.ready(), 100)
  const early = await sim.settle(seed.broadcast('note', 0, { deadline: 2000 }))
  t.false(early.ok)
  t.regex(early.problem, /has just started/)
  await sim.run(4000)
  t.like(await sim.settle(seed.broadcast('note'), 100), { ok: true, expected: 0 })
})

test('M11: a node of a peers file does not wait for further members', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['a', 'b'] })
  sim.node('b').handle('note', () => {})
  t.like(await sim.settle(sim.node('a').broadcast('note'), 500), { ok: true, expected: 1 })
})
