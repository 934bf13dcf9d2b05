/** T15: a device boots with a clock that is behind, and writes before it reaches its hub. */

import { mock } from 'node:test'
import test from 'ava'
import { RetainedWriter } from '../../../../src/features/topics/retained/writer.ts'
import { scene } from './scene.ts'

const HOUR_MS = 3_600_000

/** The power fails after the sensor has written "shut" and "online". Then it boots, cut off from the others. */
async function bootAgain(t, { behindMs = HOUR_MS, afterMs = 1000 } = {}) {
  const setup = (node, name) => name === 'hub' && node.keepFor('#', { persist: true })
  const mesh = await scene(t, { nodes: ['hub', 'sensor', 'panel'], setup })
  const { sim, write } = mesh
  const run = async (door) => {
    await sim.settle(sim.node('sensor').will('status', 'offline', { retain: true }))
    await write('sensor', 'status', 'online')
    await write('sensor', 'door', door, { headers: { by: 'contact' } })
  }
  await run('shut')
  await sim.run(1000)
  sim.crash('sensor')
  await sim.run(afterMs)
  sim.partition(['sensor'], ['hub', 'panel'])
  sim.skew('sensor', { wallAheadMs: -behindMs })
  await sim.restart('sensor')
  await run('open')
  const meet = async () => {
    sim.heal()
    await sim.run(20_000)
  }
  return { ...mesh, meet }
}

for (const [when, afterMs] of [
  ['before', 100],
  ['after', 10_000],
])
  test(`a retained value written after a reboot with a slow clock, ${when} the old will fires, beats the old values`, async (t) => {
    const { sim, read, meet } = await bootAgain(t, { afterMs })
    await meet()
    const client = await sim.client('panel')
    for (const who of ['hub', 'sensor', client])
      t.deepEqual([await read(who, 'door'), await read(who, 'status')], ['open', 'online'])
    const messages = await sim.settle(client.subscribe('door', { retained: true }))
    t.deepEqual((await sim.settle(messages.next())).value.headers, { by: 'contact' })
    messages.close()
  })

test('a retained value written after a reboot wins even if the keeper reloads the old one with a wrong clock', async (t) => {
  const { sim, read, meet } = await bootAgain(t)
  sim.crash('hub')
  sim.skew('hub', { wallAheadMs: -HOUR_MS })
  await sim.run(60_000)
  await sim.restart('hub')
  await meet()
  t.is(await read('hub', 'door'), 'open')
})

test("another node's later write still beats a retained value written after a reboot with a slow clock", async (t) => {
  const { write, read, meet } = await bootAgain(t)
  await write('panel', 'door', 'locked')
  await meet()
  t.deepEqual([await read('hub', 'door'), await read('sensor', 'door')], ['locked', 'locked'])
})

test('a retained value written after a reboot with a slow clock is republished only once', async (t) => {
  const { sim, follow, meet } = await bootAgain(t)
  await meet()
  const seen = await follow('panel', 'door', {})
  await sim.run(120_000)
  t.deepEqual(seen, [])
})

test.serial('a failure to republish a retained value after a reboot emits retained:problem', async (t) => {
  const { sim, meet } = await bootAgain(t)
  const problems = []
  sim.node('sensor').on('retained:problem', ({ text }) => problems.push(text))
  const failing = mock.method(RetainedWriter.prototype, 'publishAgain', () =>
    Promise.reject(new Error('full')),
  )
  t.teardown(() => failing.mock.restore())
  await meet()
  t.true(problems.includes('"door" has the value of an earlier run of this node: full'), problems.join())
})

for (const twin of ['has ended', 'still runs'])
  for (const wallAheadMs of [-HOUR_MS, HOUR_MS])
    test(`a node keeps the later retained value of a same-named process that ${twin} (clock skew ${wallAheadMs} ms)`, async (t) => {
      const wrapProcess = (name, settings, world) => [
        name === 'twin' ? { ...settings, name: 'sensor' } : settings,
        world,
      ]
      const setup = (node, name) => name === 'hub' && node.keepFor('#')
      const { sim, write, read, follow } = await scene(t, {
        nodes: ['hub', 'sensor'],
        seeds: ['hub'],
        setup,
        wrapProcess,
      })
      sim.skew('sensor', { wallAheadMs })
      await write('sensor', 'door', 'shut')
      await follow('sensor', 'door')
      await sim.run(2000)
      sim.pause('sensor')
      await sim.run(30_000)
      await sim.add('twin')
      await sim.run(5000)
      await write('twin', 'door', 'ajar')
      if (twin === 'has ended') await sim.stop('twin')
      await sim.run(1000)
      t.is(await read('hub', 'door'), 'ajar')
      const seen = await follow('hub', 'door', {})
      sim.resume('sensor')
      await sim.run(120_000)
      t.deepEqual([seen, await read('hub', 'door')], [[], 'ajar'])
    })

test('with correct clocks, a node that started cut off keeps the later value of its replacement', async (t) => {
  const wrapProcess = (name, settings, world) => [
    name === 'twin' ? { ...settings, name: 'sensor' } : settings,
    world,
  ]
  const setup = (node, name) => name === 'hub' && node.keepFor('#')
  const { sim, write, read } = await scene(t, {
    nodes: ['hub', 'sensor'],
    seeds: ['hub'],
    setup,
    wrapProcess,
  })
  await sim.stop('sensor')
  sim.partition(['sensor'], ['hub'])
  await sim.restart('sensor')
  await write('sensor', 'door', 'older')
  await sim.run(5000)
  await sim.add('twin')
  sim.partition(['sensor'], ['hub', 'twin'])
  await sim.run(5000)
  await write('twin', 'door', 'newer')
  await sim.stop('twin')
  await sim.run(1000)
  sim.heal()
  await sim.run(60_000)
  t.deepEqual([await read('hub', 'door'), await read('sensor', 'door')], ['newer', 'newer'])
})
