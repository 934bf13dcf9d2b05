/**
 * A client without the name of a node moves on when its node goes away. In the simulator.
 */

import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../src/index.ts'
import { simulate } from '../../../src/sim/index.ts'

/** The client begins at "seed". "worker" handles jobs, which take as many milliseconds as their body says. */
async function scene(t: ExecutionContext, { secure = false } = {}) {
  const sim = await simulate({ seed: 1, nodes: ['seed', 'worker'], seeds: ['seed'], secure })
  t.teardown(() => sim.close())
  const runs: string[] = []
  sim.node('worker').handle('job', async (ms, { id }) => {
    runs.push(id)
    await sim.sleep(ms + 1, 'worker')
    return ms
  })
  await sim.run(1000)
  const client = await sim.client({ seeds: ['seed'] })
  await sim.settle(client.ping())
  await sim.run(100)
  return { sim, client, runs }
}

const failure = (promise: Promise<unknown>) => promise.catch((error) => error)

for (const secure of [false, true]) {
  for (const end of ['crash', 'stop', 'cut'] as const) {
    test(`N2, N3: a client survives the ${end} of its only seed${secure ? ', in a secure mesh' : ''}`, async (t) => {
      const { sim, client } = await scene(t, { secure })
      const got: unknown[] = []
      const onGap = (gap: unknown) => got.push(gap)
      await sim.settle(client.subscribe('news', (value) => got.push(value), { onGap }))
      if (end === 'cut') sim.partition(['seed'], ['worker', 'client-1'])
      else await sim[end]('seed')
      await sim.runUntil(() => got.length > 0, 5000)
      t.is(client.node, 'worker')
      t.is(await sim.settle(client.call('job', 0), 100), 0)
      await sim.settle(client.publish('news', 'again'))
      await sim.run(2000)
      t.deepEqual(got, [{ from: 'seed', reason: 'interrupted' }, 'again'])
    })
  }
}

test('N4: after a move, only what is idempotent or was not sent runs, and errors name the node', async (t) => {
  const { sim, client, runs } = await scene(t)
  const once = failure(client.call('job', 500, { id: 'once' }))
  const twice = client.call('job', 500, { idempotent: true })
  await sim.run(100)
  sim.crash('seed')
  t.is(await sim.settle(twice, 5000), 500)
  const error = await once
  t.like(error, { code: 'PEER_DOWN', outcome: 'unknown', safeToRetry: false, peer: 'seed' })
  t.regex(error.message, /^Cannot call "job" through "seed": "seed" /)
  t.deepEqual(runs, ['once', runs[1], runs[1]])
})

test('N4: an idempotent call that may have run keeps the outcome unknown at the next node', async (t) => {
  const { sim, client } = await scene(t)
  sim.node('seed').handle('own', () => new Promise(() => {}))
  await sim.run(100)
  const call = failure(client.call('own', 0, { idempotent: true, deadline: 3000 }))
  await sim.run(100)
  sim.crash('seed')
  t.like(await sim.settle(call), { outcome: 'unknown' })
})

test('N4: an idempotent call that may have run keeps the outcome unknown at the restarted node', async (t) => {
  const { sim, client, runs } = await scene(t)
  const call = failure(client.call('job', 60_000, { idempotent: true, deadline: 8000 }))
  await sim.runUntil(() => runs.length === 1, 1000)
  sim.crash('worker')
  sim.crash('seed')
  await sim.restart('seed')
  t.like(await sim.settle(call), { code: 'NO_PROVIDER', outcome: 'unknown' })
})

test('N2, N3: a client leaves a node that begins to close, which still answers what it took', async (t) => {
  const { sim, client, runs } = await scene(t)
  const long = client.call('job', 15_000, { deadline: 60_000 })
  await sim.run(100)
  void sim.node('seed').close({ drain: 30_000 })
  t.is(await sim.settle(client.call('job', 0), 500), 0)
  t.is(client.node, 'worker')
  t.is(await sim.settle(long), 15_000)
  t.is(runs.length, 2)
})

test('N1, N2: an idle client learns of a later member, and that its node closes', async (t) => {
  const { sim, client } = await scene(t)
  await sim.add('late')
  await sim.run(3000)
  sim.crash('worker')
  sim.node('seed').handle('long', () => new Promise(() => {}))
  void failure(sim.node('late').call('long', 0, { to: 'seed', deadline: 60_000 }))
  await sim.run(100)
  void sim.node('seed').close({ drain: 30_000 })
  await sim.runUntil(() => client.node === 'late', 3000)
  t.pass()
})

test('N3: a client goes back to its seed, and a map goes on through both moves', async (t) => {
  const { sim, client } = await scene(t)
  const inputs = Array.from({ length: 40 }, () => 200)
  const count = (async () => {
    let done = 0
    for await (const _ of client.map('job', inputs, { idempotent: true, concurrency: 1 })) done += 1
    return done
  })()
  await sim.run(1000)
  sim.crash('seed')
  await sim.runUntil(() => client.node === 'worker', 5000)
  await sim.restart('seed')
  sim.partition(['worker'], ['client-1'])
  t.is(await sim.settle(count), 40)
  t.is(client.node, 'seed')
})

test('N5: clients spread over all members without a gap, and so do those of a dead one', async (t) => {
  const nodes = ['a', 'b', 'c', 'd']
  await using sim = await simulate({ seed: 1, nodes, seeds: ['a'] })
  await sim.run(1000)
  const starts = Array.from({ length: 80 }, () => sim.client({ seeds: ['a'], spread: true }))
  const clients = await sim.settle(Promise.all(starts), 1000)
  const at = (name: string) => clients.filter(({ node }) => node === name)
  for (const name of nodes) t.true(at(name).length >= 10 && at(name).length <= 30, name)
  const gaps: unknown[] = []
  const onGap = (gap: unknown) => gaps.push(gap)
  await sim.settle(Promise.all(clients.map((client) => client.subscribe('news', () => {}, { onGap }))))
  await sim.run(1500)
  t.deepEqual(gaps, [])
  const orphans = at('b')
  sim.crash('b')
  await sim.runUntil(() => at('b').length === 0, 5000)
  t.deepEqual([...new Set(orphans.map(({ node }) => node))].sort(), ['a', 'c', 'd'])
})

test('N5: a client that reaches no other member stays with its seed', async (t) => {
  const { sim } = await scene(t)
  const starts = Array.from({ length: 8 }, () => sim.client({ seeds: ['seed'], spread: true }))
  sim.partition(
    ['worker'],
    starts.map((_, index) => `client-${index + 2}`),
  )
  const clients = await sim.settle(Promise.all(starts), 3500)
  await sim.run(1000)
  sim.heal()
  await sim.run(5000)
  t.true(clients.every(({ node }) => node === 'seed'))
})

test('N5: spread is true or false, and not for a client with the name of a node', async (t) => {
  const seeds = ['127.0.0.1:1']
  await t.throwsAsync(connect('alpha', { seeds, spread: true }), { code: 'CONFIG', message: /stays with it/ })
  await t.throwsAsync(connect({ seeds, spread: 'yes' as never }), {
    code: 'CONFIG',
    message: /true or false/,
  })
})

test('L24: an idle client sends few heartbeats, and still leaves a silent node within 2.5 s', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['seed', 'worker'], seeds: ['seed'] })
  await sim.run(1000)
  const received = (): number => sim.node('seed').status().counters.received
  const count = async (): Promise<number> => {
    const before = received()
    await sim.run(40_000)
    return received() - before
  }
  const alone = await count()
  const client = await sim.client({ seeds: ['seed'] })
  await sim.settle(client.subscribe('news', () => {}, { onGap: () => {} }))
  // It asks for the members 40 times. With each heartbeat of its own, there would be 44 more.
  t.true((await count()) - alone < 60)
  t.is(client.node, 'seed')
  sim.partition(['seed'], ['worker', 'client-1'])
  await sim.runUntil(() => client.node === 'worker', 2500)
})

test('a client with the name of a node stays with it', async (t) => {
  const { sim } = await scene(t)
  const client = await sim.client('seed')
  await sim.run(2000)
  sim.crash('seed')
  await sim.run(5000)
  t.like(await sim.settle(failure(client.call('job', 0))), { code: 'NOT_SENT', peer: 'seed' })
})

test('M6: a greeting that arrives after the goodbye makes no member', async (t) => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const nodes = ['server', 'script']
    await using sim = await simulate({
      seed,
      nodes,
      seeds: nodes,
      forget: 2000,
      network: { delayMs: [1, 30] },
    })
    await sim.runUntil(() => sim.node('script').peers().length > 0)
    await sim.run(seed)
    await sim.stop('script')
    await sim.run(8000)
    t.deepEqual(sim.node('server').peers(), [], `seed ${seed}`)
  }
})
