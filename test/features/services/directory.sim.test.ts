/** The directory: who offers and needs what, what is missing, and when a node is ready. */

import test from 'ava'
import type { Node } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

test('V1, V4: services() lists the current providers of each verb, or the reason why it has none', async (t) => {
  const setup = (node: Node, name: string): void => {
    if (name !== 'alpha') node.handle('resize', () => name)
  }
  const needs = { alpha: ['resize', 'print'] }
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'charlie'], seed: 1, setup, needs })
  await sim.run(1500)
  const resize = { verb: 'resize', providers: ['bravo', 'charlie'], neededBy: ['alpha'], missing: undefined }
  for (const name of ['alpha', 'bravo']) {
    const services = sim.node(name).services()
    t.deepEqual(services[0], {
      verb: 'print',
      providers: [],
      neededBy: ['alpha'],
      missing: 'no member handles it',
    })
    t.deepEqual({ ...services[1], providers: [...(services[1]?.providers ?? [])].sort() }, resize)
  }
  const client = await sim.client('charlie')
  t.deepEqual(
    (await sim.settle(client.services())).map(({ verb }) => verb),
    ['print', 'resize'],
  )
  sim.crash('bravo')
  sim.crash('charlie')
  await sim.run(10_000)
  t.deepEqual(sim.node('alpha').services()[1], {
    verb: 'resize',
    providers: [],
    neededBy: ['alpha'],
    missing: '"bravo" handles it, but is dead, and 1 more cannot either',
  })
})

test('V4: ready() waits for the verbs in needs, and service:missing and service:available report changes', async (t) => {
  const events: string[] = []
  const setup = (node: Node, name: string): void => {
    // Two nodes that need each other both start.
    node.handle(name, () => name)
    node.on('service:missing', ({ verb, text }) => events.push(`${name} lacks ${verb}: ${text}`))
    node.on('service:available', ({ verb }) => events.push(`${name} has ${verb}`))
  }
  const needs = { alpha: ['bravo'], bravo: ['alpha'] }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup, needs })
  await sim.settle(Promise.all([sim.node('alpha').ready(), sim.node('bravo').ready()]))
  await sim.run(2000)
  t.deepEqual(events, [])
  sim.node('bravo').unhandle('bravo')
  await sim.run(1000)
  t.deepEqual(events, ['alpha lacks bravo: no member handles it'])
  const startedAt = sim.now
  await t.throwsAsync(sim.settle(sim.node('alpha').ready(500)), {
    message: '"alpha" was not ready within 500 ms: "bravo" is missing: no member handles it',
  })
  t.is(sim.now - startedAt, 500)
  const ready = sim.node('alpha').ready()
  sim.node('bravo').handle('bravo', () => 'again')
  await sim.settle(ready)
  t.deepEqual(events.slice(1), ['alpha has bravo'])
  sim.node('bravo').unhandle('bravo')
  await sim.run(1000)
  const closing = sim.node('alpha').ready()
  void sim.node('alpha').close()
  await t.throwsAsync(sim.settle(closing), { message: /"alpha" is closing or closed/ })
})
