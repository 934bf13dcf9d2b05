/**
 * What the hot path makes for each message: the promise that the caller gets, and no other. A second one for
 * each request (an async function in between was enough) chained what was done with to what was to come, so
 * that half of it outlived every young collection and the client needed three times the CPU.
 *
 * The tests use the simulator, because in real time each stall adds frames and timers, and so promises.
 */

import { createHook } from 'node:async_hooks'
import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

const COUNT = 1000

/** What the frames that carry a thousand messages may cost, and the machinery of the wait for all of them. */
const REST = COUNT / 4

/** How many promises are made while `work` makes its own `COUNT` and they are fulfilled. */
async function promisesOf(sim, work: () => Promise<unknown>[]): Promise<number> {
  let count = 0
  const hook = createHook({
    init: (_id, type) => {
      if (type === 'PROMISE') count += 1
    },
  })
  hook.enable()
  const promises = work()
  let left = promises.length
  // Not Promise.all, which makes promises of its own.
  const all = new Promise<void>((resolve, reject) => {
    const done = (): void => {
      left -= 1
      if (left === 0) resolve()
    }
    for (const promise of promises) promise.then(done, reject)
  })
  await sim.settle(all).finally(() => hook.disable())
  // Each `then` above makes one as well.
  return count - promises.length
}

test.serial('client.call() allocates only one promise per call', async (t) => {
  await using sim = await simulate({ nodes: ['alpha'], seed: 1 })
  sim.node('alpha').handle('echo', (body) => body)
  const client = await sim.client('alpha')
  await sim.settle(client.call('echo', 0))
  const made = await promisesOf(sim, () =>
    Array.from({ length: COUNT }, (_, index) => client.call('echo', index, { to: 'alpha' })),
  )
  t.true(made >= COUNT, `${made} promises, at least one for each request`)
  t.true(made < COUNT + REST, `${made} promises for ${COUNT} requests`)
})

test.serial('node.call() and node.send() allocate only one promise each', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const alpha = sim.node('alpha')
  sim.node('bravo').handle('echo', (body) => body)
  await sim.run(1000)
  const requests = await promisesOf(sim, () => {
    return Array.from({ length: COUNT }, (_, index) => alpha.call('echo', index, { to: 'bravo' }))
  })
  t.true(requests >= COUNT && requests < COUNT + REST, `${requests} promises for ${COUNT} requests`)
  const sends = await promisesOf(sim, () => {
    return Array.from({ length: COUNT }, (_, index) => alpha.send('echo', index, { to: 'bravo' }))
  })
  t.true(sends >= COUNT && sends < COUNT + REST, `${sends} promises for ${COUNT} messages`)
})
