/**
 * Work that fills a link beside other work, and how the farm judges streams. In the simulator.
 */

import test from 'ava'
import { farm } from '../../support/farm.ts'
import { signal } from '../../support/mesh.ts'

const STEP_MS = 500

async function itemsOf(stream) {
  const items = []
  try {
    for await (const item of stream) items.push(item)
  } catch (error) {
    return error
  }
  return items
}

function many(length, make) {
  return Promise.all(Array.from({ length }, (_, index) => make(index)))
}

for (const party of ['member', 'client']) {
  const callerOf = ({ sim, web }) => (party === 'member' ? web : sim.client('web'))

  test(`V18, H6: streams all run concurrently, although their bodies exceed the per-peer queue limit (${party})`, async (t) => {
    const count = 200
    const all = signal()
    const scene = await farm(t, ['a'], async function* (body) {
      if (scene.runs.length === count) all.resolve()
      await all.promise
      yield body.length
    })
    const caller = await callerOf(scene)
    const read = many(count, () => itemsOf(caller.stream('job', Buffer.alloc(100_000))))
    t.deepEqual(await scene.sim.settle(read), Array(count).fill([100_000]))
  })

  test(`R7: an upload completes while the large bodies of other calls saturate the link (${party})`, async (t) => {
    const scene = await farm(t, ['a'], async (body, { context, work }) => {
      if (body !== 'upload') return await work(60_000)
      let bytes = 0
      for await (const chunk of context.input) bytes += chunk.length
      return bytes
    })
    const caller = await callerOf(scene)
    const input = Array.from({ length: 30 }, () => Buffer.alloc(50_000))
    const upload = caller.call('job', 'upload', { input })
    for (let job = 0; job < 38; job += 1)
      caller.call('job', Buffer.alloc(410_000), { to: 'a', deadline: 90_000 }).catch(() => {})
    t.is(await scene.sim.settle(upload, 20_000), 1_500_000)
  })

  test(`V17: streams with "to" wait for a free slot on that worker (${party})`, async (t) => {
    const scene = await farm(
      t,
      ['a', 'b'],
      async function* (body, { work }) {
        await work(100)
        yield body
      },
      { concurrency: 2 },
    )
    const caller = await callerOf(scene)
    const items = await scene.sim.settle(
      many(10, (index) => itemsOf(caller.stream('job', index, { to: 'a' }))),
    )
    t.deepEqual(items, await many(10, (index) => [index]))
    t.deepEqual(
      scene.runs.map(({ name }) => name),
      Array(10).fill('a'),
    )
  })

  test(`V17: streams with "to" also wait for a free slot after the worker restarts (${party})`, async (t) => {
    const scene = await farm(t, ['a'], (body, { work }) => work(STEP_MS).then(() => body), { concurrency: 2 })
    const { sim } = scene
    const caller = await callerOf(scene)
    await sim.stop('a')
    const read = many(8, (index) => itemsOf(caller.stream('job', index, { to: 'a' })))
    await sim.run(STEP_MS)
    await sim.restart('a')
    t.deepEqual(await sim.settle(read), await many(8, (index) => [index]))
  })

  test(`V18: a stream is not blocked by large pending calls with "to" on the same worker (${party})`, async (t) => {
    const scene = await farm(t, ['a'], (body, { work }) => work(body.length > 300_000 ? 60_000 : 1))
    const caller = await callerOf(scene)
    for (let job = 0; job < 60; job += 1)
      caller.call('job', Buffer.alloc(300_001), { to: 'a', deadline: 90_000 }).catch(() => {})
    await scene.sim.run(5000)
    t.deepEqual(await scene.sim.settle(itemsOf(caller.stream('job', Buffer.alloc(300_000)))), [undefined])
  })

  test(`V7: uploads whose input throws do not open the circuit breaker of the worker (${party})`, async (t) => {
    const scene = await farm(t, ['a', 'b'], async (_, { context }) => {
      for await (const _chunk of context.input);
    })
    const news = []
    scene.web.on('provider:avoided', (event) => news.push(event))
    const caller = await callerOf(scene)
    async function* broken() {
      yield 'first'
      await scene.sim.sleep(STEP_MS)
      throw new Error('The browser has gone')
    }
    for (let count = 0; count < 8; count += 1) {
      const failing = caller.call('job', 1, { key: 'one', input: broken() }).catch((error) => error.code)
      t.is(await scene.sim.settle(failing), 'ABORTED')
    }
    await scene.sim.run(STEP_MS)
    t.deepEqual(news, [])
  })
}

test('V7: stream items count as successes in the circuit breaker, so a worker with a long stream gets more work', async (t) => {
  async function* chat(words, { work }) {
    if (words === 0) throw new Error('The prompt is too long')
    for (let count = 0; count < words; count += 1) yield await work(STEP_MS)
  }
  const { sim, web } = await farm(t, ['a', 'b'], chat, { concurrency: 4 })
  void itemsOf(web.stream('job', 50, { key: 1 }))
  await sim.run(700)
  await sim.settle(many(5, () => itemsOf(web.stream('job', 0, { key: 1 }))))
  const answers = await sim.settle(many(7, () => itemsOf(web.stream('job', 24))))
  t.deepEqual(
    answers.map(({ length }) => length),
    Array(7).fill(24),
  )
})

test('V7: an open circuit breaker makes its trial call and closes, although the worker still runs a long call', async (t) => {
  const { sim, web, call } = await farm(t, ['a', 'b'], (ms, { work }) =>
    ms === 0 ? Promise.reject(new Error('no')) : work(ms),
  )
  const news = []
  web.on('provider:avoided', ({ avoided }) => news.push(avoided))
  void call(100_000, { key: 1, deadline: 200_000 })
  for (let count = 0; count < 5; count += 1) await sim.settle(call(0, { key: 1 }))
  await sim.run(2000)
  for (let count = 0; count < 5; count += 1) await sim.settle(call(10))
  t.deepEqual(news, [true, false])
})

test('V8: one long call does not cause later short streams to be rejected as overload', async (t) => {
  const { sim, web, call } = await farm(t, ['a'], (ms, { work }) => work(ms).then(() => ms), {
    concurrency: 2,
  })
  t.is(await sim.settle(call(9000, { deadline: 20_000 })), 9000)
  t.deepEqual(await sim.settle(many(10, () => itemsOf(web.stream('job', 50)))), Array(10).fill([50]))
})

test('V11: an idempotent call to a blocked worker is hedged in time to meet the default deadline', async (t) => {
  const { sim, calls } = await farm(t, ['a', 'b'], (_, { work }) => work(2000), { concurrency: 1 })
  const both = calls(2, () => ({ idempotent: true }))
  await sim.run(100)
  sim.stall('a', 12_000)
  t.deepEqual(await sim.settle(both), [undefined, undefined])
})

test('V17: a stream is not starved by a long map() of the same verb, also with "key" or "to"', async (t) => {
  for (const route of [{}, { key: 1 }, { to: 'a' }]) {
    const { sim, web, runs } = await farm(t, ['a'], (_, { work }) => work(100), { concurrency: 2 })
    const mapped = itemsOf(web.map('job', Array(200).keys(), route))
    await sim.run(300)
    const before = runs.length
    t.deepEqual(await sim.settle(itemsOf(web.stream('job', 'other', route))), [undefined])
    t.true(runs.length - before < 12, `${runs.length - before} jobs went first`)
    t.is((await sim.settle(mapped)).length, 200)
  }
})
