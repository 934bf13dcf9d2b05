/**
 * A node inside a program that has request contexts, fakes its timers, or is busy.
 */

import { AsyncLocalStorage } from 'node:async_hooks'
import { mock } from 'node:test'
import test from 'ava'
import { connect, createNode } from '../../src/index.ts'
import { until } from '../support/mesh.ts'

test.serial(
  'V15: no handler, listener or timer inherits the AsyncLocalStorage context of another request',
  async (t) => {
    const user = new AsyncLocalStorage()
    await using node = await user.run('first', () => createNode({ name: 'web', bind: '127.0.0.1:0' }))
    const seen = []
    const look = () => {
      seen.push(user.getStore())
      user.enterWith('inner')
    }
    node.handle('look', look)
    node.handle('fail', () => Promise.reject(new Error('no')))
    node.on('handler:failed', look)
    await node.subscribe('x', () => seen.push(user.getStore()))
    const work = () => Promise.allSettled([node.publish('x', 1), node.call('look'), node.call('fail')])
    await Promise.all(['a', 'b'].map((name) => user.run(name, work)))
    await until(() => seen.length === 6, 'both messages have arrived')
    await new Promise((resolve) => node.every(1, () => resolve(look())))
    t.deepEqual(seen, Array(7).fill(undefined))
  },
)

for (const kind of ['member', 'client']) {
  test.serial(`V15: each handler and onGap of a group has its own async context, at a ${kind}`, async (t) => {
    const user = new AsyncLocalStorage()
    await using node = await createNode({ name: 'web', bind: '127.0.0.1:0' })
    await using party = kind === 'member' ? node : await connect({ seeds: [node.address] })
    const seen = []
    const look = () => {
      seen.push(user.getStore())
      user.enterWith('inner')
    }
    const handle = (how) => {
      look()
      if (how === 'throw') throw new Error('no')
      return how === 'reject' ? Promise.reject(new Error('no')) : undefined
    }
    await user.run('subscriber', () => party.subscribe('x', handle, { group: 'g', onGap: look }))
    for (const how of ['return', 'throw', 'reject', 'return']) await node.publish('x', how)
    await until(() => seen.length === 6, 'four handlers and two gaps')
    t.deepEqual(seen, Array(6).fill(undefined))
  })

  test.serial(`V15: each message of a burst has its own async context, at a ${kind}`, async (t) => {
    const user = new AsyncLocalStorage()
    await using node = await createNode({ name: 'web', bind: '127.0.0.1:0' })
    await using party = kind === 'member' ? node : await connect({ seeds: [node.address] })
    const seen = []
    await party.subscribe('x', async () => {
      seen.push(user.getStore())
      user.enterWith('inner')
    })
    await Promise.all([1, 2, 3].map((number) => node.publish('x', number)))
    await until(() => seen.length === 3, 'three handlers')
    t.deepEqual(seen, Array(3).fill(undefined))
  })
}

test.serial('a call still times out while the program mocks the timers', async (t) => {
  await using node = await createNode({ name: 'web', bind: '127.0.0.1:0' })
  mock.timers.enable()
  const error = await node.call('nobody', 1, { wait: 5 }).catch((error) => error)
  mock.timers.reset()
  t.is(error.code, 'NO_PROVIDER')
})

test.serial('dials, streams and groups work while the program fakes queueMicrotask', async (t) => {
  // The test runner shares this global, so the fake holds back only what src/ gives it.
  const real = queueMicrotask
  globalThis.queueMicrotask = (run) => /[\\/]src[\\/]/.test(new Error().stack.split('\n')[2]) || real(run)
  t.teardown(() => Object.assign(globalThis, { queueMicrotask: real }))
  await using worker = await createNode({ name: 'worker', bind: '127.0.0.1:0' })
  await using web = await createNode({ name: 'web', bind: '127.0.0.1:0', seeds: [worker.address] })
  await using client = await connect({ seeds: [web.address] })
  worker.handle('count', async function* () {
    yield* [1, 2, 3]
  })
  const got = []
  await worker.subscribe('orders', (body) => got.push(body), { group: 'mail' })
  await web.ready()
  for await (const item of client.stream('count'))
    await web.publish('orders', item, { until: { group: 'mail' } })
  await until(() => got.length === 3, 'the group has all')
  t.deepEqual(got.sort(), [1, 2, 3])
})

test.serial(
  '5000 calls that wait in the send queue for longer than their timeout each run exactly once',
  async (t) => {
    await using worker = await createNode({ name: 'worker', bind: '127.0.0.1:0' })
    await using web = await createNode({ name: 'web', bind: '127.0.0.1:0', seeds: [worker.address] })
    let runs = 0
    worker.handle('job', () => runs++)
    await web.ready()
    const calls = Array.from({ length: 5000 }, () =>
      web.call('job', 1, { to: 'worker', timeout: 100, retries: 500 }),
    )
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150)
    await Promise.all(calls)
    t.is(runs, 5000)
  },
)
