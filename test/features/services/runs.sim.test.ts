/** V6: a client's idempotent call has one count of its runs, whichever nodes relay it. */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

/** `onStart` gets the name of the worker and the number of its run. */
async function scene(t, { workers, onStart, seed = 1 }) {
  const starts = []
  const setup = (node, name) => {
    if (workers.includes(name)) node.handle('work', () => onStart(name, starts.push(name)))
  }
  const sim = await simulate({ seed, nodes: [...new Set(['hub', 'spare', ...workers])], setup })
  t.teardown(() => sim.close())
  const client = await sim.client({ seeds: ['hub'] })
  await sim.run(5000)
  const call = (options) => sim.settle(client.call('work', 0, { idempotent: true, ...options }), 60_000)
  return { sim, client, starts, call }
}

const never = () => new Promise(() => {})

for (const retries of [0, 1, 2, 3, 4])
  test(`V6: a call that crashes each worker and its client's node keeps to its runs with ${retries} retries`, async (t) => {
    const workers = ['hub', 'spare', 'w1', 'w2', 'w3', 'w4', 'w5', 'w6']
    for (let seed = 1; seed <= 3; seed += 1) {
      const onStart = (name, run) => {
        const victims = new Set(run === 1 ? [name, client.node] : [name])
        for (const victim of victims) sim.after(50, () => sim.crash(victim))
        return never()
      }
      const { sim, client, starts, call } = await scene(t, { workers, onStart, seed })
      await t.throwsAsync(call({ retries, timeout: 10_000 }))
      t.true(starts.length <= Math.max(2, retries + 1), `seed ${seed}: ${starts}`)
    }
  })

test("V6: by default, a call survives the loss of its client's node, and then of a worker", async (t) => {
  const onStart = (name, run) => {
    if (run > 2) return 'done'
    sim.after(50, () => sim.crash(run === 1 ? 'hub' : name))
    return never()
  }
  const { sim, call } = await scene(t, { workers: ['w1', 'w2', 'w3'], onStart })
  t.is(await call(), 'done')
})

test("V6: by default, a call survives the loss of three workers while its client's node stays", async (t) => {
  const onStart = (name, run) => {
    if (run > 3) return 'done'
    sim.after(50, () => sim.crash(name))
    return never()
  }
  const { sim, call } = await scene(t, { workers: ['w1', 'w2', 'w3', 'w4'], onStart })
  t.is(await call(), 'done')
})

test("V6: the error of a client's call names each worker that may have run it", async (t) => {
  const onStart = (name) => {
    sim.after(50, () => sim.crash(name))
    return never()
  }
  const { sim, starts, call } = await scene(t, { workers: ['w1', 'w2', 'w3', 'w4', 'w5'], onStart })
  const { message } = await t.throwsAsync(call())
  t.deepEqual([starts.length, starts.filter((name) => !message.includes(`"${name}"`))], [4, []], message)
})
