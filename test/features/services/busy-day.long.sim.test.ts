/**
 * The rules for broken, full and hung workers, and for routing.
 */

import test from 'ava'
import { farm } from '../../support/farm.ts'

test('V6: an idempotent call that crashes each worker stops at its retry limit, and the error names the workers', async (t) => {
  for (const [retries, expected] of [
    [0, 2],
    [1, 2],
    [2, 3],
  ]) {
    const { sim, runs, call } = await farm(t, ['a', 'b', 'c', 'd'], (_, { name, work }) => {
      sim.after(5, () => sim.crash(name))
      return work(100)
    })
    const error = await sim.settle(call(1, { idempotent: true, retries, timeout: 8000 }))
    t.deepEqual([runs.length, error.outcome], [expected, 'unknown'])
    for (const { name } of runs) t.regex(error.message, new RegExp(`"${name}"`))
  }
})

test('V6: an idempotent call that keeps crashing one restarting worker fails with PEER_RESTARTED', async (t) => {
  const { sim, runs, call } = await farm(t, ['a'], (_, { name, work }) => {
    sim.after(5, () => sim.crash(name))
    sim.after(100, () => sim.launch(name))
    return work(100)
  })
  const error = await sim.settle(call(1, { to: 'a', idempotent: true, retries: 1, timeout: 20_000 }))
  t.deepEqual([runs.length, error.code], [2, 'PEER_RESTARTED'])
})

test('V7: the circuit breaker opens for a failing worker with provider:avoided, and closes if all workers fail', async (t) => {
  let broken = ['a']
  const { sim, web, calls } = await farm(
    t,
    ['a', 'b'],
    (_, { name, work }) => (broken.includes(name) ? Promise.reject(new Error('no')) : work(10)),
    { concurrency: 1 },
  )
  const news = []
  web.on('provider:avoided', ({ peer, avoided }) => news.push(`${peer} ${avoided}`))
  t.is((await sim.settle(calls(40))).filter(Boolean).length, 5)
  broken = ['a', 'b']
  t.true((await sim.settle(calls(40))).every(({ code }) => code === 'HANDLER_FAILED'))
  t.deepEqual(news.slice(0, 2), ['a true', 'a false'])
})

test('V7: a worker that fails slowly gets at most 64 of a burst of 1,000 calls', async (t) => {
  const { sim, calls } = await farm(t, ['a', 'b'], async (_, { name, work }) => {
    await work(400)
    if (name === 'a') throw new Error('no')
  })
  t.true((await sim.settle(calls(1000))).filter(Boolean).length <= 64)
})

test('V7: a stall of the caller during a burst does not lift the call limit for an unproven, failing worker', async (t) => {
  const { sim, calls } = await farm(t, ['a', 'b'], async (_, { name, work }) => {
    await work(100)
    if (name === 'a') throw new Error('no')
  })
  const all = calls(1000)
  sim.stall('web', 1000)
  const { length } = (await sim.settle(all)).filter(Boolean)
  t.true(length <= 64 + 4, `${length} failed; the first four failures free their places`)
})

test('V8: one very slow call does not cause the next burst to be rejected as overload', async (t) => {
  const { sim, call, calls } = await farm(
    t,
    ['a'],
    (body, { work }) => work(body === 'first' ? 20_000 : 10),
    { concurrency: 2 },
  )
  await sim.settle(call('first', { deadline: 30_000 }))
  t.deepEqual((await sim.settle(calls(100))).filter(Boolean), [])
})

test('V9: a remote call is not starved by the calls and sends that a worker makes to itself', async (t) => {
  for (const method of ['call', 'send']) {
    const { sim, runs, call } = await farm(t, ['a'], (_, { work }) => work(50), { concurrency: 1 })
    for (let job = 0; job < 100; job += 1)
      sim
        .node('a')
        [method]('job', job, method === 'send' ? { to: 'a' } : {})
        .catch(() => {})
    t.is(await sim.settle(call('other')), undefined)
    t.true(runs.length <= 4, `${method}: ${runs.length}`)
  }
})

test('V10: with a deadline and no timeout, a single attempt may use the whole deadline', async (t) => {
  const { sim, runs, call } = await farm(t, ['a', 'b'], (_, { work }) => work(40_000))
  const options = { deadline: 45_000, idempotent: true }
  const client = await sim.client('web')
  const all = [call(1, options), call(2, { ...options, to: 'a', retries: 0 }), client.call('job', 3, options)]
  t.deepEqual(await sim.settle(Promise.all(all)), [undefined, undefined, undefined])
  t.is(runs.length, 3)
})

test('V11: an idempotent call to a hung worker is hedged once, and the first reply cancels the other attempt', async (t) => {
  for (const [options, stallMs, expected] of [
    [{ idempotent: true }, 50_000, { winner: 1, runs: 2 }],
    [{ idempotent: true }, 12_000, { winner: 0, runs: 2, aborted: [1] }],
    [{ idempotent: true, key: 1 }, 20_000, { winner: 0, runs: 1 }],
    [{}, 20_000, { winner: 0, runs: 1 }],
  ]) {
    const aborted = []
    const { sim, runs, call } = await farm(t, ['a', 'b', 'c'], async (_, { name, work, context }) => {
      const index = runs.length - 1
      context.signal.onabort = () => aborted.push(index)
      if (index === 0) sim.after(1, () => sim.stall(name, stallMs))
      await work(5000)
      return index
    })
    const winner = await sim.settle(call(1, { ...options, deadline: 30_000 }))
    await sim.run(100)
    t.deepEqual({ winner, runs: runs.length, aborted }, { aborted: [], ...expected })
  }
})

test('V11: a task moves away from a node that hangs, keeps failing or closes, and does not move back', async (t) => {
  for (const [fault, ms] of [
    ['hangs', 11_000],
    ['fails', 4500],
    ['closes', 50],
  ]) {
    const { sim } = await farm(t, ['a', 'b'], () => {})
    const starts = []
    for (const name of ['a', 'b']) {
      sim.node(name).run('feed', () => {
        starts.push(name)
        if (fault === 'fails' && name === starts[0]) throw new Error('the disk is full')
      })
    }
    await sim.runUntil(() => starts.length > 0)
    await sim.run(300)
    if (fault === 'hangs') sim.stall(starts[0], 110_000)
    if (fault === 'closes') await sim.stop(starts[0])
    await sim.runUntil(() => starts.at(-1) !== starts[0], ms)
    await sim.run(90_000)
    t.is(starts.length, fault === 'fails' ? 4 : 2)
  }
})

test("V12: a handler's signal aborts when the caller crashes, but not during a partition", async (t) => {
  const events = []
  const { sim, web, call } = await farm(t, ['a'], (_, { context, work }) => {
    context.signal.onabort = () => events.push(context.kind)
    return work(30_000)
  })
  sim.node('a').on('handler:overdue', ({ kind }) => events.push(kind))
  void call(1, { deadline: 60_000 })
  void web.broadcast('job', 1, { deadline: 60_000 })
  await sim.settle(web.send('job', 1, { to: 'a' }))
  sim.partition(['web'], ['a'])
  await sim.run(5000)
  sim.heal()
  await sim.run(5000)
  t.deepEqual(events, [])
  sim.crash('web')
  await sim.run(7000)
  t.deepEqual(events, ['call', 'handler:overdue'])
})

test('V13: calls with the same key go to the same worker, even a busy one, until that worker leaves', async (t) => {
  const { sim, calls } = await farm(t, ['a', 'b', 'c'], (_, { name, work }) => work(10).then(() => name), {
    concurrency: 1,
  })
  const owners = () => sim.settle(calls(120, (index) => ({ key: index % 60 })))
  const before = await owners()
  t.deepEqual(before.slice(0, 60), before.slice(60))
  t.deepEqual([...new Set(before)].sort(), ['a', 'b', 'c'])
  const client = await sim.client('a')
  for (const key of [0, 1, 2, 3]) t.is(await sim.settle(client.call('job', 1, { key })), before[key])
  await sim.stop('c')
  t.true(
    (await owners()).every((name, index) =>
      before[index] === 'c' ? ['a', 'b'].includes(name) : name === before[index],
    ),
  )
})

test('V13: the option where selects workers by label, and its waiting calls do not block others', async (t) => {
  const { sim, call, calls } = await farm(t, ['a', 'b'], (_, { name, work }) => work(500).then(() => name), {
    concurrency: 1,
  })
  const where = { gpu: 'yes' }
  t.regex((await sim.settle(call(1, { where }))).message, /has the labels {"gpu":"yes"}/)
  const chosen = calls(4, () => ({ where }))
  sim.node('a').setLabels(where)
  await sim.run(100)
  t.is(await sim.settle(call(1), 600), 'b')
  t.deepEqual(await sim.settle(chosen), ['a', 'a', 'a', 'a'])
  for (const wrong of [{ where: { gpu: true } }, { key: {} }])
    t.is((await call(1, wrong)).code, 'INVALID_ARGUMENT')
})

test('V15: a queued call sends its body as it was at call time, despite later mutation', async (t) => {
  const { sim, call } = await farm(t, ['a'], ({ page }) => page, { concurrency: 1 })
  const body = {}
  t.deepEqual(
    await sim.settle(Promise.all([1, 2, 3].map((page) => call(Object.assign(body, { page }))))),
    [1, 2, 3],
  )
})

test('V3: a call on a node that has just started waits until the node has joined the mesh', async (t) => {
  const { sim } = await farm(t, ['a'], () => 'done')
  await sim.stop('web')
  sim.stall('a', 3000)
  await sim.restart('web')
  t.is(await sim.settle(sim.node('web').call('job')), 'done')
})

test('V13: keyed calls move away from a hung worker, even if the caller has calls pending there', async (t) => {
  const { sim, calls } = await farm(t, ['a', 'b'], (_, { name }) => name, { concurrency: 1 })
  sim.stall('a', 40_000)
  void calls(2, () => ({ deadline: 30_000 }))
  await sim.run(12_000)
  t.deepEqual(await sim.settle(calls(20, (key) => ({ key }))), Array(20).fill('b'))
})

test('V8: a caller does not mistake its own event loop stall for slow workers, and rejects no call', async (t) => {
  const { sim, calls } = await farm(t, ['a', 'b'], (_, { work }) => work(20), { concurrency: 4 })
  const all = calls(100)
  await sim.run(5)
  sim.stall('web', 6000)
  t.deepEqual((await sim.settle(all)).filter(Boolean), [])
})
