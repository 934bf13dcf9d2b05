/** Which subscriptions get a message at once, on a node whose scheduler never has a slice for them. */

import test from 'ava'
import { withFeatures } from '../../../src/assembly.ts'
import { CountedMesh } from '../../support/counted-mesh.ts'

async function scene({ isUnread = false } = {}) {
  const state = { isBehind: false, unreadSince: undefined }
  const clock = {
    isBehind: () => state.isBehind,
    unreadSince: () => state.unreadSince,
    backlog: () => () => {},
  }
  const mesh = new CountedMesh({ shop: clock })
  const [office, shop] = (await mesh.startCold('office', 'shop')).map((node) => withFeatures(node))
  return {
    mesh,
    office,
    /** Each message is the time that its handler takes, unless `ms` is given. */
    async subscribe(topic, { ms, isAsync } = {}) {
      const got = []
      const handler = (given) => {
        got.push(given)
        mesh.nowMs += ms ?? given
        return isAsync ? Promise.resolve() : undefined
      }
      await mesh.run(shop.subscribe(topic, handler))
      return got
    },
    async publish(topic, ...values) {
      state.isBehind = true
      if (isUnread) state.unreadSince ??= ++mesh.nowMs
      await mesh.run(Promise.all(values.map((value) => office.publish(topic, value, { until: 'all' }))))
    },
  }
}

test('T24: a fast handler runs before its message is acknowledged, even next to a slow handler', async (t) => {
  const { subscribe, publish } = await scene()
  const quick = [await subscribe('price', { ms: 0 }), await subscribe('price', { ms: 0, isAsync: true })]
  const slow = await subscribe('price', { ms: 30 })
  for (const price of [1, 2, 3, 4]) await publish('price', price)
  t.deepEqual([...quick, slow].map(String), ['1,2,3,4', '1,2,3,4', '1,2'])
})

test('T24: many fast handlers all run before the acknowledgment, however long they take together', async (t) => {
  const { subscribe, publish } = await scene()
  const all = []
  for (let count = 0; count < 40; count += 1) all.push(await subscribe('price', { isAsync: count % 2 === 0 }))
  for (let count = 0; count < 10; count += 1) await publish('price', 2)
  t.deepEqual([...new Set(all.map(({ length }) => length))], [10])
})

test('T24: one slow invocation does not get a handler classified as slow and deferred', async (t) => {
  const { subscribe, publish } = await scene()
  const got = await subscribe('price')
  await publish('price', 0, 50, 0)
  await publish('price', 50)
  await publish('price', 0)
  t.is(got.length, 5)
})

test('T24: fast handlers are deferred once a flood of messages has kept the sockets unread for 500 ms', async (t) => {
  const { subscribe, publish } = await scene({ isUnread: true })
  const got = await subscribe('sensor')
  for (let count = 0; count < 130; count += 1) await publish('sensor', 4)
  t.is(got.length, 125)
})

test('T24: on a busy node, a burst with "until" is handled at once, and one without it is deferred', async (t) => {
  const { mesh, office, subscribe, publish } = await scene()
  const got = await subscribe('sensor')
  await publish('sensor', ...Array(500).fill(0))
  await Promise.all(Array.from({ length: 100 }, () => office.publish('sensor', 0)))
  await mesh.settle()
  t.is(got.length, 500)
})
