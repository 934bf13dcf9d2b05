/**
 * What the host gives to features.
 */

import test from 'ava'
import { hostOf } from '../../src/node/host.ts'
import { simulate } from '../../src/sim/index.ts'

test('keys set with announce() do not collide with the node metadata of built-in features', async (t) => {
  await using sim = await simulate({ nodes: ['web', 'worker'], seed: 1 })
  const worker = sim.node('worker')
  const own = { tasks: 3, handles: 'x', concurrency: { job: 1 }, needs: ['y'], 'zmqnet.user.tasks': 4 }
  let starts = 0
  worker.run('nightly', () => void starts++)
  worker.handle('job', () => 'done')
  for (const [key, value] of Object.entries(own)) worker.announce(key, value)
  await sim.run(5000)
  t.is(starts, 1)
  t.deepEqual(
    sim
      .node('web')
      .services()
      .map(({ verb }) => verb),
    ['job'],
  )
  for (const view of [worker.members()[0], sim.node('web').peers()[0]]) t.like(view?.announced, own)
})

test("a client's call to a reserved verb fails with NOT_ALLOWED, unless the verb has forClients", async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const host = hostOf(sim.node('alpha'))
  host.handleReserved('zmqnet.inner', () => 1)
  host.handleReserved('zmqnet.outer', () => 2, { forClients: true })
  const client = await sim.client('alpha')
  await t.throwsAsync(sim.settle(client.call('zmqnet.inner')), { code: 'NOT_ALLOWED' })
  t.is(await sim.settle(client.call('zmqnet.outer')), 2)
})

test('the onReady and onClose hooks of several features all run, phase by phase', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const steps: string[] = []
  for (const name of ['a', 'b']) {
    const note = (step: string) => async () => void steps.push(`${step} ${name}`)
    hostOf(sim.node('alpha')).onReady(note('ready'))
    hostOf(sim.node('alpha')).onClose({ stop: note('stop'), deliver: note('deliver'), end: note('end') })
  }
  await sim.settle(sim.node('alpha').ready())
  await sim.stop('alpha')
  t.is(steps.join(), 'ready a,ready b,stop a,stop b,deliver a,deliver b,end a,end b')
})

test('onStall reports each stall of at least the given length once, until it is unsubscribed', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const host = hostOf(sim.node('alpha'))
  const reports: number[] = []
  const ends = [500, 3000].map((minMs) => host.onStall(minMs, () => reports.push(minMs)))
  const reportsOf = async (stallMs: number): Promise<number[]> => {
    sim.stall('alpha', stallMs)
    await sim.run(stallMs + 2000)
    return reports.splice(0)
  }
  t.deepEqual(await reportsOf(300), [])
  t.deepEqual(await reportsOf(1500), [500])
  t.deepEqual(await reportsOf(4000), [500, 3000])
  for (const end of ends) end()
  t.deepEqual(await reportsOf(4000), [])
})

test('onStall does not add up separate short stalls', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  const host = hostOf(sim.node('alpha'))
  host.onStall(1000, () => t.fail('no stall was so long'))
  for (let count = 0; count < 10; count++) {
    sim.stall('alpha', 900)
    await sim.run(2000)
  }
  t.true(host.stalledMs(host.now) > 1000)
})

test('onStall fires before the handler of a request that arrived during the stall', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  await sim.settle(sim.node('bravo').ready())
  const steps: string[] = []
  hostOf(sim.node('alpha')).onStall(500, () => steps.push('stall'))
  sim.node('alpha').handle('job', () => void steps.push('request'))
  await sim.run(1010)
  sim.stall('alpha', 1200)
  await sim.settle(sim.node('bravo').call('job', null, { to: 'alpha' }))
  t.deepEqual(steps, ['stall', 'request'])
})
