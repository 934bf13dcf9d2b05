/**
 * A client without the name of a node moves on when its node goes away. In the simulator.
 */

import test, { type ExecutionContext } from 'ava'
import { simulate } from '../../src/sim/index.ts'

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
    test(`R2, R3: a client survives the ${end} of its only seed${secure ? ', in a secure mesh' : ''}`, async (t) => {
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

test('R4: after a move, only what is idempotent or was not sent runs, and errors name the node', async (t) => {
  const { sim, client, runs } = await scene(t)
  const once = failure(client.call('job', 500, { id: 'once' }))
  const twice = client.call('job', 500, { idempotent: true })
  await sim.run(100)
  sim.crash('seed')
  t.is(await sim.settle(twice, 5000), 500)
  const error = await once
  t.like(error, { code: 'PEER_DOWN', outcome: 'unknown', safeToRetry: false, peer: 'seed' })
  t.regex(error.message, /^Cannot call "job" on "seed": "seed" /)
  t.deepEqual(runs, ['once', runs[1], runs[1]])
})

test('R4: an idempotent call that may have run keeps the outcome unknown at the next node', async (t) => {
  const { sim, client } = await scene(t)
  sim.node('seed').handle('own', () => new Promise(() => {}))
  await sim.run(100)
  const call = failure(client.call('own', 0, { idempotent: true, deadline: 3000 }))
  await sim.run(100)
  sim.crash('seed')
  t.like(await sim.settle(call), { outcome: 'unknown' })
})

test('R2, R3: a client leaves a node that begins to close, which still answers what it took', async (t) => {
  const { sim, client, runs } = await scene(t)
  const long = client.call('job', 15_000, { deadline: 60_000 })
  await sim.run(100)
  void sim.node('seed').close({ drain: 30_000 })
  t.is(await sim.settle(client.call('job', 0), 500), 0)
  t.is(client.node, 'worker')
  t.is(await sim.settle(long), 15_000)
  t.is(runs.length, 2)
})

test('R1, R2: an idle client learns of a later member, and that its node closes', async (t) => {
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

test('R3: a client goes back to its seed, and a map goes on through both moves', async (t) => {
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
