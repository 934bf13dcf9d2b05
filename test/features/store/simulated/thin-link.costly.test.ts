/** P19, R20: one write to many watches neither fills a thin link nor travels twice. */

import test from 'ava'
import { longTest } from '../../../support/long.ts'
import { holder, scene, times, watcher } from './scene.ts'

const VALUE = Buffer.alloc(200_000)

/** Only "a" serves the store, and `sent.bytes` counts what it gives to its transport. */
async function counted(t) {
  const sent = { bytes: 0 }
  const wrapProcess = (name, settings, world) => {
    const transport = (...args) => {
      const made = world.transport(...args)
      const send = made.send.bind(made)
      made.send = (to, frames, done) =>
        send(to, frames, (result) => {
          if (result === 'sent') for (const { length } of frames) sent.bytes += length
          done(result)
        })
      return made
    }
    return [settings, name === 'a' ? { ...world, transport } : world]
  }
  return { ...(await scene(t, { nodes: ['a', 'b'], store: ['a'], jobs: ['a'], wrapProcess })), sent }
}

const PARTIES = {
  'a member': (sim) => [sim.node('b')],
  'a client': async (sim) => [await sim.client('a')],
  'the clients of a member': (sim) => Promise.all(times(20, () => sim.client('b'))),
}

for (const [who, start] of Object.entries(PARTIES))
  for (const [count, declare] of [
    [100, test],
    [1000, longTest],
  ])
    declare(
      `P19: ${count} watches of ${who} get a change once on a slow link, without starving calls or a lock`,
      async (t) => {
        const { sim, storeOf, sent } = await counted(t)
        sim.setFaults({ bytesPerSecond: 1_250_000 }, { from: 'a' })
        sim.node('a').handle('ping', () => 'pong')
        const parties = await start(sim)
        const watches = times(count, (index) => watcher(parties[index % parties.length].store, 'prices'))
        const held = holder(sim, parties[0].store, 'lock', { ttl: 5000 })
        await sim.runUntil(() => held.lock !== undefined && watches.every(({ items }) => items.length === 1))
        await sim.settle(storeOf('a').put('prices', VALUE))
        const isDone = () => watches.every(({ items }) => items.length === 2)
        for (const endAt = sim.now + 240 * count; !isDone() && sim.now < endAt; await sim.run(1000))
          t.is(await sim.settle(parties[0].call('ping', 0, { deadline: 2500 })), 'pong')
        t.deepEqual([isDone(), held.until], [true, undefined])
        t.true(sent.bytes < 1.1 * count * VALUE.length, `${sent.bytes} bytes`)
      },
    )

for (const [who, start] of Object.entries(PARTIES))
  test(`R20: a get and a watch of ${who} are not retried while their replies take 12 s on a slow link`, async (t) => {
    const { sim, storeOf, sent, failure } = await counted(t)
    sim.setFaults({ bytesPerSecond: 16_000 }, { from: 'a' })
    const [{ store }] = await start(sim)
    const { items } = watcher(store, 'prices')
    await sim.runUntil(() => items.length === 1)
    await sim.settle(storeOf('a').put('prices', VALUE))
    await sim.runUntil(() => items.length === 2)
    t.truthy(await sim.settle(store.get('prices')))
    t.true(sent.bytes < 2.3 * VALUE.length, `${sent.bytes} bytes`)
    t.true((await failure(store.get('prices', { deadline: 5000 }))).ms <= 5001, 'an explicit deadline holds')
  })

test('R20: 100 subscriptions of a client each get a message once, although delivery takes 160 s on a slow link', async (t) => {
  const { sim, sent } = await counted(t)
  sim.setFaults({ bytesPerSecond: 125_000 }, { from: 'a' })
  const client = await sim.client('a')
  const got = []
  const subscribe = () =>
    client.subscribe('t', ({ length }) => got.push(length), { onGap: (gap) => got.push(gap) })
  await sim.settle(Promise.all(times(100, subscribe)))
  await sim.settle(sim.node('a').publish('t', VALUE))
  await sim.runUntil(() => got.length >= 100, 240_000)
  t.deepEqual(got, Array(100).fill(VALUE.length))
  t.true(sent.bytes < 110 * VALUE.length, `${sent.bytes} bytes`)
})

for (const [what, read] of Object.entries({
  'get a value': ({ store }) => store.get('prices'),
  'start a watch': ({ store }) => store.watch('prices').next(),
  'await a job result': ({ jobs }, index) => jobs.result('render', `${index}`),
}))
  test(`P19: a member keeps its lock while 100 of its clients ${what} at once over a slow link`, async (t) => {
    const { sim, storeOf, sent } = await counted(t)
    sim.setFaults({ bytesPerSecond: 1_250_000 }, { from: 'a' })
    await sim.settle(storeOf('a').put('prices', VALUE))
    const clients = await Promise.all(times(100, () => sim.client('b')))
    const held = holder(sim, storeOf('b'), 'lock', { ttl: 5000 })
    for (const { store } of clients) await sim.settle(store.get('small'))
    // Half of the jobs end before their result is awaited.
    sim.node('a').handle('render', (index) => sim.sleep(index % 2 ? 1 : 4000, 'a').then(() => VALUE))
    await sim.settle(Promise.all(times(100, (id) => sim.node('a').jobs.add('render', id, { id: `${id}` }))))
    await sim.run(2000)
    await sim.settle(Promise.all(clients.map(read)), 120_000)
    t.deepEqual([held.lock !== undefined, held.until], [true, undefined])
    t.true(sent.bytes < 150 * VALUE.length, `${sent.bytes} bytes`)
  })
