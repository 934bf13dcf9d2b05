/** Calls in a row: equal workers share them, and a slow worker costs little time (V2). */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

interface Scene {
  readonly workers: number
  /** How long a worker takes for its call with this number. Fractions add up until the clock shows them. */
  readonly workMs: (worker: number, call: number) => number
  readonly calls?: number
  readonly pauseMs?: number
  /** The last worker begins only after this many calls, which are not counted. */
  readonly joinsAfter?: number
  readonly caller?: 'node' | 'client' | 'worker'
}

/** Gives the calls of each worker, and the time of all. */
async function callInRow({ workers, workMs, calls = 200, pauseMs = 0, joinsAfter = 0, caller }: Scene) {
  const names = Array.from({ length: workers }, (_, worker) => `w${worker}`)
  await using sim = await simulate({ nodes: ['caller', ...names], seed: 1, network: { delayMs: [0, 0] } })
  let owedMs = 0
  const startWorker = (worker: number): void => {
    let call = 0
    sim.node(names[worker]).handle('work', async () => {
      owedMs += workMs(worker, call++)
      const wholeMs = Math.floor(owedMs)
      owedMs -= wholeMs
      if (wholeMs > 0) await sim.sleep(wholeMs)
      return worker
    })
  }
  const from =
    caller === 'client' ? await sim.client('caller') : sim.node(caller === 'worker' ? 'w0' : 'caller')
  const count = async (total: number): Promise<number[]> => {
    const counts = names.map(() => 0)
    for (let call = 0; call < total; call += 1) {
      counts[await from.call('work')] += 1
      if (pauseMs > 0) await sim.sleep(pauseMs)
    }
    return counts
  }
  for (let worker = 0; worker < workers - 1; worker += 1) startWorker(worker)
  await sim.run(1000)
  await sim.settle(count(joinsAfter))
  startWorker(workers - 1)
  await sim.run(1000)
  const startedAt = sim.now
  const counts = await sim.settle(count(calls))
  return { counts, tookMs: sim.now - startedAt }
}

/** The first calls take these times, and a little longer at each further worker. */
function coldStart(firstMs: number[], warmMs: number): Scene['workMs'] {
  return (worker, call) => (call < firstMs.length ? firstMs[call] * (1 + worker / 4) : warmMs)
}

const EQUAL: Record<string, Scene> = {
  'two with a cold start of 50 ms': { workers: 2, workMs: coldStart([50], 2) },
  'three with a cold start of 5 ms and calls under 1 ms': { workers: 3, workMs: coldStart([5], 0.2) },
  'seven with a cold start of 100 ms': { workers: 7, workMs: coldStart([100], 0.2) },
  'two that warm up over three calls': { workers: 2, workMs: coldStart([40, 20, 10], 0.2) },
  'three with four calls a second': { workers: 3, workMs: coldStart([50], 2), calls: 36, pauseMs: 250 },
  'three that a client calls': { workers: 3, workMs: coldStart([50], 2), caller: 'client' },
  'two, of which one is the caller': { workers: 2, workMs: coldStart([50], 0.2), caller: 'worker' },
  'two, of which one pauses once': { workers: 2, workMs: (at, call) => (at === 0 && call === 5 ? 40 : 2) },
  'two, of which one is a little farther away': { workers: 2, workMs: (worker) => 3 + 2 * worker },
  'two, of which one joins late with a cold start': {
    workers: 2,
    workMs: (worker, call) => (worker === 1 && call === 0 ? 50 : 5),
    joinsAfter: 200,
  },
}

for (const [title, scene] of Object.entries(EQUAL))
  test(`V2: equally fast workers each get at least 30% of their fair share of calls: ${title}`, async (t) => {
    const { counts } = await callInRow(scene)
    t.true(Math.min(...counts) >= (0.3 * (scene.calls ?? 200)) / scene.workers, `${counts}`)
  })

for (const [workers, quickMs, factor, calls] of [
  [2, 0.2, 25, 1000],
  [2, 0.2, 100, 400],
  [2, 1, 100, 2200],
  [2, 50, 1.9, 400],
  [3, 2, 25, 600],
  [7, 1, 25, 600],
])
  test(`V2: if one of ${workers} workers takes ${factor} times ${quickMs} ms, sequential calls slow by at most 10%`, async (t) => {
    const workMs = (worker: number): number => (worker === 0 ? factor * quickMs : quickMs)
    const { tookMs } = await callInRow({ workers, workMs, calls })
    // Release 0.10 gave the slow worker a single call.
    const releaseMs = (calls - 1 + factor) * quickMs
    t.true(tookMs <= 1.1 * releaseMs, `${tookMs} ms instead of ${releaseMs}`)
  })

test('a call is not routed to a high-latency worker that cannot meet its deadline', async (t) => {
  const setup = (node, name) => name !== 'caller' && node.handle('work', () => name)
  const nodes = ['caller', 'near', 'far']
  await using sim = await simulate({ nodes, seed: 1, network: { delayMs: [1, 1] }, setup })
  sim.setFaults({ delayMs: [120, 120] }, { from: 'far', to: 'caller' })
  await sim.run(2000)
  const workers = new Set()
  for (let call = 0; call < 20; call += 1) workers.add(await sim.settle(sim.node('caller').call('work')))
  t.true(workers.has('far'))
  for (let call = 0; call < 300; call += 1) {
    t.is(await sim.settle(sim.node('caller').call('work', 0, { deadline: 100 })), 'near')
    await sim.run(100)
  }
})
