/** T27: a second member holds each retained value. */

import test from 'ava'
import { simulate } from '../../../../src/sim/index.ts'

const RETAIN = { retain: true }
const LARGE = Buffer.alloc(4_000_000)

async function scene(t, nodes = ['w', 'a', 'b', 'c']) {
  const sim = await simulate({ seed: 1, nodes })
  t.teardown(() => sim.close())
  await sim.run(2000)
  const write = (name, topic, value, options?) =>
    sim.settle(sim.node(name).publish(topic, value, { ...RETAIN, ...options }))
  const read = (name, topic) => sim.settle(sim.node(name).retained(topic))
  /** The members to which `name` has sent copies, once for each request. */
  const holdersOf = (name) =>
    sim.trace.flatMap(
      (line) => new RegExp(`^ *\\d+ ${name} +send tcp://(\\w+):.*retained\\.copy`).exec(line)?.[1] ?? [],
    )
  return { sim, write, read, holdersOf }
}

test('T27: a retained value survives crashes of its publisher, and then of each holder but the last', async (t) => {
  const { sim, write, read, holdersOf } = await scene(t)
  await write('w', 'door', 'open')
  await sim.run(1000)
  let name = 'w'
  for (let count = 0; count < 3; count += 1) {
    const [holder] = holdersOf(name)
    sim.crash(name)
    await sim.run(4000)
    t.is(await read(holder, 'door'), 'open')
    name = holder
  }
})

test('T27: with until, a write is confirmed only after its copy', async (t) => {
  for (const until of ['all', 'majority', 0]) {
    const { sim, write, read } = await scene(t)
    t.true((await write('w', 'door', 'open', { until })).ok)
    sim.crash('w')
    t.is(await read('c', 'door'), 'open')
  }
})

test('T27: with until, a write is ok on a node without other members', async (t) => {
  const { write } = await scene(t, ['w'])
  t.true((await write('w', 'door', 'open', { until: 'all' })).ok)
})

for (const fault of ['crash', 'stop', 'pause'])
  test(`T27: a value gets another holder after a ${fault} of the first`, async (t) => {
    const { sim, write, read, holdersOf } = await scene(t)
    await write('w', 'door', 'open', { until: 'all' })
    const [first] = holdersOf('w')
    await sim[fault](first)
    await sim.run(4000)
    sim.crash('w')
    t.is(await read(holdersOf('w').at(-1), 'door'), 'open')
    t.not(holdersOf('w').at(-1), first)
  })

test('T27: a cleared value does not come back from a holder that was replaced while it was blocked', async (t) => {
  const { sim, write, read, holdersOf } = await scene(t)
  await write('w', 'alarm', 'on', { until: 'all' })
  const [first] = holdersOf('w')
  sim.stall(first, 4000)
  t.true((await write('w', 'alarm', undefined, { until: 'all' })).ok)
  await sim.run(15_000)
  for (const name of sim.names) if (name !== first) sim.crash(name)
  await sim.run(4000)
  t.is(await read(first, 'alarm'), undefined)
})

test('T27: an expired value does not come back from its copy', async (t) => {
  const { sim, write, read } = await scene(t)
  await write('w', 'code', 1, { until: 'all', headers: { 'mqtt-expiry': '3' } })
  sim.crash('w')
  await sim.run(5000)
  t.is(await read('c', 'code'), undefined)
})

test('T27: a stream of writes to one topic sends only a few copies', async (t) => {
  const { sim, write, read, holdersOf } = await scene(t)
  for (let value = 1; value <= 200; value += 1) await write('w', 'level', value).then(() => sim.run(5))
  await sim.run(1000)
  t.true(holdersOf('w').length <= 6)
  sim.crash('w')
  t.is(await read('c', 'level'), 200)
})

test('T27: copies take no room from own values, and a write succeeds with a warning if no member has room', async (t) => {
  const { sim, write } = await scene(t, ['w', 'a', 'holder'])
  sim.partition(['w'], ['a'])
  await sim.run(5000)
  for (let index = 0; index < 16; index += 1) t.true((await write('a', `a/${index}`, LARGE, { until: 0 })).ok)
  t.true((await write('w', 'w/1', LARGE)).ok)
  t.false((await write('w', 'w/2', LARGE, { until: 0 })).ok)
  t.is(sim.trace.filter((line) => / w +log warn.*no member has room for a copy/.test(line)).length, 1)
  t.true((await write('holder', 'own', LARGE)).ok)
})
