/**
 * A node is closed, or restarted, while others keep it busy: they know at once what became of each operation.
 */

import test from 'ava'
import { ZmqnetError } from '../../src/errors.ts'
import type { Node } from '../../src/node/api/node.ts'
import { simulate } from '../../src/sim/index.ts'

/** `npm run soak` plays the whole range, the gate a few of them. */
const SEEDS = Number(process.env.PLANNED_STOP_SEEDS ?? 5)
/** With this seed, a node that closed at once after its last reply would lose it. */
const FIRST_SEED = 17
const LANES = 16

/** What a caller saw of one operation. */
interface Seen {
  readonly id: number
  readonly ms: number
  readonly error: ZmqnetError | undefined
}

/**
 * Sixteen lanes of requests and messages while the worker stops. Gives what they saw, and what the worker
 * ran.
 */
async function stopUnderLoad(seed: number, comesBack: boolean, workMs: number) {
  const ran = new Set<number>()
  const seen: Seen[] = []
  let nextId = 1
  await using sim = await simulate({
    seed,
    nodes: ['caller', 'worker'],
    network: { delayMs: [1, 20] },
    setup: (node: Node, name) => {
      if (name !== 'worker') return
      node.handle('job', async (id) => {
        ran.add(id)
        await sim.sleep(workMs, name)
      })
    },
  })
  const caller = sim.node('caller')
  await sim.settle(caller.ready())
  let isOver = false
  const lane = async (index: number): Promise<void> => {
    while (!isOver) {
      const id = nextId
      nextId += 1
      const since = sim.now
      const operation =
        index % 2 === 0 ? caller.call('job', id, { to: 'worker' }) : caller.send('job', id, { to: 'worker' })
      const error = await operation.then(
        () => undefined,
        (reason: unknown) => reason as ZmqnetError,
      )
      seen.push({ id, ms: sim.now - since, error })
      if (error !== undefined && !comesBack) return
    }
  }
  const lanes = Promise.all(Array.from({ length: LANES }, (_, index) => lane(index)))
  sim.after(500, async () => {
    await sim.stop('worker', { drain: 1000 })
    if (comesBack) sim.after(300, () => sim.launch('worker'))
  })
  sim.after(2500, () => {
    isOver = true
  })
  await sim.settle(lanes, 60_000)
  return { ran, seen }
}

for (const comesBack of [false, true]) {
  const what = comesBack ? 'comes back at once' : 'stays away'
  test(`X5: every failed call or send is safe to retry when its worker shuts down gracefully and ${what}`, async (t) => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed += 1) {
      const { ran, seen } = await stopUnderLoad(seed, comesBack, 30)
      const where = `seed ${seed}`
      t.true(ran.size > LANES && (comesBack || seen.some(({ error }) => error !== undefined)), where)
      for (const { id, ms, error } of seen) {
        t.true(ms < 6000, `${where}: ${error?.code} after ${ms} ms`)
        if (error === undefined) continue
        t.true(error instanceof ZmqnetError && error.safeToRetry, `${where}: ${error.message}`)
        t.false(ran.has(id), `${where}: ${error.message}, and its handler ran`)
      }
    }
  })
}

test('X5: a call whose handler outlasts the drain fails promptly with PEER_DOWN and the outcome "unknown"', async (t) => {
  const { ran, seen } = await stopUnderLoad(1, false, 3000)
  const unknown = seen.filter(({ error }) => error?.outcome === 'unknown')
  t.is(unknown.length, LANES / 2)
  for (const { id, ms, error } of unknown) {
    t.is(error?.code, 'PEER_DOWN')
    t.true(ran.has(id))
    t.true(ms < 2000, `it took ${ms} ms`)
  }
})

test('X1: a node that closes while joining its mesh sends no HELLO after its GOODBYE', async (t) => {
  for (let afterMs = 30; afterMs <= 70; afterMs += 5) {
    await using sim = await simulate({
      seed: 1,
      nodes: ['a', 'b', 'c'],
      seeds: ['a'],
      network: { delayMs: [5, 5] },
    })
    await sim.run(1000)
    await sim.stop('c')
    await sim.run(6000)
    await sim.restart('c')
    await sim.run(afterMs)
    await sim.stop('c')
    const sent = sim.trace.filter((line) => / c +send .*\[(hello|goodbye)/.test(line))
    t.regex(sent.at(-1), /goodbye/)
  }
})

test('L9: a node that closes before a stalled peer has read its HELLO is reported as left, not as dead', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['a', 'b'], seeds: ['a'], network: { delayMs: [5, 5] } })
  await sim.run(1000)
  await sim.stop('b')
  await sim.run(6000)
  const seen = []
  for (const event of ['peer:alive', 'peer:left', 'peer:dead'])
    sim.node('a').on(event, () => seen.push(event))
  await sim.restart('b')
  // The dial takes two round trips, so the HELLO is now on its way.
  await sim.run(22)
  sim.stall('a', 300)
  await sim.stop('b')
  await sim.run(10_000)
  t.deepEqual(seen, ['peer:alive', 'peer:left'])
})

test('L9: a node that starts and closes twice while its peer is stalled ends up as left, and is never dead', async (t) => {
  await using sim = await simulate({ seed: 1, nodes: ['a', 'b'], seeds: ['a'], network: { delayMs: [5, 5] } })
  await sim.run(1000)
  await sim.stop('b')
  await sim.run(100)
  const seen = []
  for (const name of ['peer:alive', 'peer:left', 'peer:dead']) sim.node('a').on(name, () => seen.push(name))
  sim.stall('a', 1000)
  for (let starts = 0; starts < 2; starts += 1) {
    await sim.restart('b')
    await sim.run(50)
    await sim.stop('b')
  }
  await sim.run(10_000)
  t.is(seen.at(-1), 'peer:left')
  t.false(seen.includes('peer:dead'))
})
