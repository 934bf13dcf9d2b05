/** Members whose server has died or is not ready, in the simulator (V16). */

import test from 'ava'
import { interrupted } from '../../../src/node/facades/calls.ts'
import { simulate } from '../../../src/sim/index.ts'

/** The members in `loading` are interrupted at each call. `runs` has the member of each run. */
async function scene(t, party, workers) {
  const loading = new Set(['a'])
  const runs = []
  const work = (name) => {
    runs.push(name)
    if (loading.has(name)) throw interrupted(Object.assign(new Error('loading'), { status: 503 }))
    return name
  }
  const setup = (node, name) => name !== 'web' && node.handle('job', () => work(name))
  const sim = await simulate({ nodes: ['web', ...workers], seed: 1, setup })
  t.teardown(() => sim.close())
  const caller = party === 'member' ? sim.node('web') : await sim.client('web')
  await sim.run(1000)
  const call = (options = {}) => caller.call('job', 1, options).catch((error) => error)
  const burst = (options) =>
    sim.settle(Promise.all(Array.from({ length: 40 }, (_, key) => call(options(key)))))
  return { sim, loading, runs, call, burst }
}

const FAILED = { code: 'HANDLER_FAILED', outcome: 'handled', remote: { message: 'loading', status: 503 } }

for (const party of ['member', 'client']) {
  test(`V16: idempotent calls, also with a key, fail over from a worker whose backend is not ready (${party})`, async (t) => {
    for (const hasKey of [false, true]) {
      const { runs, burst } = await scene(t, party, ['a', 'b'])
      const replies = await burst((key) => ({ idempotent: true, ...(hasKey && { key }) }))
      t.deepEqual(replies, Array(40).fill('b'))
      t.true(runs.includes('a'))
    }
  })

  test(`V16: a worker whose backend is not ready is rarely retried, and regains its keys on recovery (${party})`, async (t) => {
    const { sim, loading, runs, call, burst } = await scene(t, party, ['a', 'b'])
    const first = await burst((key) => ({ key }))
    const key = first.findIndex((reply) => reply !== 'b')
    t.like(first[key], FAILED)
    runs.length = 0
    for (let count = 0; count < 100; count += 1) {
      await sim.settle(call({ key }))
      await sim.run(200)
    }
    t.true(runs.filter((name) => name === 'a').length <= 5, runs.join(''))
    loading.clear()
    await sim.run(8000)
    t.is(await sim.settle(call({ key })), 'a')
  })

  test(`V16: if the only worker's backend is not ready, it gets new calls at once, and retries after 1 s (${party})`, async (t) => {
    const { sim, loading, runs, call } = await scene(t, party, ['a'])
    for (const options of [{}, { to: 'a' }, { input: [1] }, { deadline: 500 }]) {
      const idempotent = Object.keys(options).length > 0
      t.like(await sim.settle(call({ ...options, idempotent })), FAILED)
    }
    t.is(runs.length, 4)
    t.like(await sim.settle(call({ idempotent: true, retries: 2, deadline: 9000 })), FAILED)
    t.is(runs.length, 7)
    const repeated = call({ idempotent: true })
    await sim.run(500)
    loading.clear()
    t.is(await sim.settle(repeated), 'a')
    t.is(runs.length, 9)
  })
}
