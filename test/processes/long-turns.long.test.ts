/**
 * A node beside a program that computes for 250 ms in each turn, with a backlog of calls that stretches each
 * turn as far as the scheduler allows.
 */

import { join } from 'node:path'
import test from 'ava'
import { createNode } from '../../src/index.ts'
import { makeFolder } from '../cli/processes.ts'
import { startProgram } from '../support/child.ts'

const LIBRARY = new URL('../../library/index.js', import.meta.url)
/** More than the 10 s for which a lock lasts without a renewal: 1,200 calls of 10 ms. */
const CALLS = { count: 1200, inFlight: 100 }
const ROUNDS = CALLS.count / CALLS.inFlight

const programOf = (seed, sockets) => `
  const { createNode } = await import('${LIBRARY}')
  const compute = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
  const node = await createNode({ bind: '127.0.0.1:0', seeds: ['${seed}'], sockets: '${sockets}' })
  await node.ready(60_000)
  node.handle('price', () => compute(10))
  node.handle('job', (id) => console.log('job', id))
  await node.subscribe('orders', (id) => console.log('order', id), { group: 'mail', concurrency: 8 })
  const render = () => (compute(250), setImmediate(render))
  await node.store.lock('leader', (lock) => new Promise(() => {
    node.handle('holds', () => lock.held && !lock.signal.aborted)
    console.log('ready')
    setImmediate(render)
  }))`

for (const sockets of ['libzmq', 'direct'])
  test(`with 250 ms event loop blocks on ${sockets}, no call fails, no lock is lost and nothing runs twice`, async (t) => {
    const store = { dir: join(await makeFolder(t), 'store') }
    await using hub = await createNode({ name: 'hub', bind: '127.0.0.1:0', seeds: [], store, jobs: true })
    const words = ['--input-type=module', '-e', programOf(hub.address, sockets)]
    const busy = startProgram(t, process.execPath, words, { deadlineMs: 60_000 })
    await busy.until((out) => out.includes('ready'), 'ready')
    const call = (verb) => hub.call(verb, null, { deadline: 20_000, wait: 20_000 })
    const expected = []
    for (let id = 0; id < ROUNDS; id += 1) {
      expected.push(`job ${id}`, `order ${id}`)
      const calls = Array.from({ length: CALLS.inFlight }, () => call('price'))
      await Promise.all([hub.jobs.add('job', id), hub.publish('orders', id), ...calls])
    }
    await busy.until(() => expected.every((line) => busy.lines.includes(line)), 'all jobs and orders')
    t.true(await call('holds'))
    t.deepEqual(busy.lines.slice(1).sort(), expected.sort())
  })
