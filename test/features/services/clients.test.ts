/** Calls of clients: their node makes them, if the client may use the verb. */

import test from 'ava'
import type { Node, ZmqnetError } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'
import { errorOf, HANGS_MS, startClient, startNode } from '../../support/mesh.ts'
import { secureFiles } from '../../support/secure-mesh.ts'

const setup = (node: Node, name: string): void => {
  if (name === 'alpha') return
  node.handle('who', (_, { from, client, id }) => `${name} for ${client} of ${from} with ${id}`)
  node.handle('fail', () => {
    throw Object.assign(new Error('a bug'), { code: 'BUG' })
  })
}

test('V2: a client can call any member through its node, and gets the usual error codes', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo', 'charlie'], seed: 1, setup })
  await sim.run(1000)
  const client = await sim.client('alpha')
  const one = await sim.settle(client.call('who', undefined, { id: 'job-7' }))
  t.regex(one, new RegExp(`^(bravo|charlie) for ${client.name} of alpha with job-7$`))
  t.regex(await sim.settle(client.call('who', 1, { to: 'charlie' })), /^charlie for /)
  const fateOf = (call: Promise<unknown>) => sim.settle(call.catch((error: ZmqnetError) => error))
  t.like(await fateOf(client.call('fail')), { code: 'HANDLER_FAILED', outcome: 'handled', remoteCode: 'BUG' })
  t.like(await fateOf(client.call('nothing', 1)), { code: 'NO_PROVIDER', outcome: 'not-sent' })
  t.like(await fateOf(client.call('nothing', 1, { deadline: 300 })), { code: 'NO_PROVIDER' })
  const direct = await sim.client('bravo')
  const headers = { 'zmqnet.client': 'somebody-else' }
  const honest = new RegExp(`^bravo for undefined of ${direct.name} `)
  t.regex(await sim.settle(direct.call('who', 1, { to: 'bravo', headers })), honest)
  sim.crash('alpha')
  const { message } = (await fateOf(client.call('who', 1, { timeout: 100, retries: 0 }))) as Error
  t.regex(message, /^Cannot call "who" through "alpha"/)
  t.like(await fateOf(client.call('who', { m: new Map() })), { code: 'INVALID_ARGUMENT' })
  t.regex(String(await fateOf(client.call('who', [new Map()]))), / at \[0\]$/)
})

test('a client cannot spoof context.client through a handler that forwards its headers', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['hub'] })
  const seen = []
  sim.node('hub').handle('inner', (_, { client, headers }) => void seen.push([client, headers]))
  sim
    .node('hub')
    .handle('outer', (body, context) => context.call('inner', body, { headers: context.headers }))
  const client = await sim.client('hub')
  await sim.settle(client.ping())
  const options = { to: 'hub', headers: { 'zmqnet.client': 'boss', 'zmqnet.other': 'a', tenant: '7' } }
  await sim.settle(client.call('outer', 1, options))
  await sim.settle(client.send('outer', 1, options))
  const hub = sim.node('hub')
  await sim.settle(hub.subscribe('t', (body, { headers }) => hub.call('inner', body, { headers })))
  await sim.settle(client.publish('t', 1, { headers: options.headers }))
  await sim.runUntil(() => seen.length === 3)
  t.deepEqual(seen, Array(3).fill([undefined, { 'zmqnet.other': 'a', tenant: '7' }]))
})

test('V2: a client gets NOT_ALLOWED for a verb that its invitation does not allow', async (t) => {
  const { authority, peers, invite } = await secureFiles(t, ['alpha', 'bravo'])
  const start = (name: string): Promise<Node> => startNode(t, { name, peers, invite: invite(name) })
  const [alpha, bravo] = [await start('alpha'), await start('bravo')]
  setup(bravo, 'bravo')
  await alpha.ready(HANGS_MS)
  const { line } = authority.invite('ops', { client: true, allow: ['who'] })
  const client = await startClient(t, 'alpha', { peers, invite: line })
  t.is(await client.call('who', 1, { wait: HANGS_MS }), 'bravo for ops of alpha with undefined')
  const error = await errorOf(t, client.call('fail'))
  t.like(error, { code: 'NOT_ALLOWED', outcome: 'rejected' })
  t.regex((await client.stream('who').next()).value, /^bravo for ops /)
  t.like(await errorOf(t, client.stream('fail').next()), { code: 'NOT_ALLOWED' })
})

test('R4: a call relayed for a client runs once, even if it shares a frame with a direct call', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  const runs: string[] = []
  sim.node('alpha').handle('look', () => runs.push('look'))
  sim.node('bravo').handle('pay', () => runs.push('pay'))
  const client = await sim.client('alpha')
  await sim.run(2000)
  await sim.settle(Promise.all([client.call('look', undefined, { to: 'alpha' }), client.call('pay')]))
  await sim.run(1000)
  t.deepEqual(runs, ['look', 'pay'])
})

test('a client cannot impersonate another client through the headers of client.message()', async (t) => {
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
  sim.node('bravo').handle('message', (_body, context) => context.client ?? 'nobody')
  const client = await sim.client('alpha')
  await sim.run(2000)
  const { acked } = await sim.settle(client.message('hello', { headers: { 'zmqnet.client': 'admin' } }))
  t.like(acked, [{ peer: 'bravo', reply: client.name }])
})

test('the calls of a client survive a graceful restart of its node', async (t) => {
  const runs: number[] = []
  const workMs = 300
  const work = (node: Node, name: string): void => {
    if (name === 'bravo') node.handle('job', (job) => sim.sleep(workMs, name).then(() => runs.push(job)))
  }
  await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1, setup: work })
  const client = await sim.client('alpha')
  await sim.run(1000)
  const first = client.call('job', 1)
  await sim.run(50)
  const stopped = sim.stop('alpha')
  const second = client.call('job', 2)
  await stopped
  sim.launch('alpha')
  await sim.settle(Promise.all([first, second]))
  t.deepEqual(runs, [1, 2])
})
