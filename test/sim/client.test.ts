/**
 * A client whose node is not there, on virtual time: a single attempt ends soon when the address refuses
 * connections.
 */

import test from 'ava'
import type { Node } from '../../src/index.ts'
import { simulate } from '../../src/sim/index.ts'
import { errorOf } from '../support/mesh.ts'

const ONCE = { timeout: 2500, retries: 0 }

test('a client request with retries: 0 fails fast with "refuses connections" when its node is down', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  sim.crash('bravo')
  const client = await sim.client('bravo')
  const startedAt = sim.now
  const failure = () => sim.settle(client.status(ONCE).then(String, String))
  t.regex(await failure(), /Cannot reach "bravo": \S+ refuses connections/)
  t.true(sim.now - startedAt < 400)
  const againAt = sim.now
  t.regex(await failure(), /refuses connections/)
  t.is(sim.now, againAt)
  await sim.restart('bravo')
  await sim.run(3000)
  t.is((await sim.settle(client.status(ONCE))).name, 'bravo')
  await sim.settle(client.close())
})

test('a client request with retries: 0 succeeds if its node restarts within 100 ms', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  sim.crash('bravo')
  const client = await sim.client('bravo')
  const asked = client.status(ONCE)
  await sim.run(100)
  await sim.restart('bravo')
  t.is((await sim.settle(asked)).name, 'bravo')
  await sim.settle(client.close())
})

test("a client's call fails with REJECTED while its node closes, and with NOT_SENT after it has closed", async (t) => {
  const setup = (node: Node): void => node.handle('wait', () => new Promise(() => {}))
  await using sim = await simulate({ seed: 1, nodes: ['alpha'], setup })
  void sim
    .node('alpha')
    .call('wait', 1, { to: 'alpha' })
    .catch(() => {})
  void sim.node('alpha').close({ drain: 1000 })
  const client = await sim.client('alpha')
  t.like(await sim.settle(errorOf(t, client.call('x', 1, { to: 'alpha' }))), {
    code: 'REJECTED',
    safeToRetry: true,
  })
  await sim.run(2000)
  t.like(await sim.settle(errorOf(t, client.call('x'))), { code: 'NOT_SENT', problem: 'refused' })
})

test("client.message() accepts a 64-bit BigInt, and the simulator's trace shows it", async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  const client = await sim.client('alpha')
  await sim.run(1000)
  t.true((await sim.settle(client.message({ id: 2n ** 60n }))).ok)
  t.true(sim.trace.some((line) => line.endsWith('message from alpha: {"id":"1152921504606846976"}')))
})

test("a link's problem has a reason field in node.peers(), but only text and agoMs in client.status()", async (t) => {
  const sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  t.teardown(() => sim.close())
  await sim.run(1000)
  sim.crash('bravo')
  await sim.run(3000)
  t.like(sim.node('alpha').peers(), [{ problem: { reason: 'refused', text: 'refused' } }])
  const client = await sim.client('alpha')
  const { peers } = await sim.settle(client.status())
  t.deepEqual(Object.keys(peers[0].problem), ['text', 'agoMs'])
})

test('the result of client.message() counts a lost attempt in its attempts field', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha'] })
  const client = await sim.client('alpha')
  t.is((await sim.settle(client.message('one'))).attempts, 1)
  sim.setFaults({ loss: 1 })
  sim.after(100, () => sim.setFaults({ loss: 0 }))
  t.like(await sim.settle(client.message('two', { timeout: 200 })), { attempts: 2 })
})

test('a call with "to" rejects with INVALID_ARGUMENT if "wait" is not a number of milliseconds', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['alpha', 'bravo'] })
  for (const user of [sim.node('alpha'), await sim.client('alpha')])
    for (const method of ['call', 'send'])
      await t.throwsAsync(sim.settle(user[method]('work', 1, { to: 'bravo', wait: '5s', timeout: 100 })), {
        code: 'INVALID_ARGUMENT',
        message: /"wait"/,
      })
})
