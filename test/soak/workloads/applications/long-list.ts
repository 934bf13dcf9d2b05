/**
 * `map` over a long list. Every input is done once, and the memory of the caller does not grow with the list.
 */

import { type Figure, figure, names, none, type Place, type Workload, type World } from '../workload.ts'

const nodes = ['caller', ...names('worker', 2)]
const HEAP_SAMPLES = 10

type Doubler = ReturnType<typeof doubler>

function doubler({ node, record, block, heapBytes }: Place, computeMs = 0) {
  if (node.name !== 'caller')
    node.handle('double', (input: number) => {
      record('done', input)
      return computeMs === 0 ? 2 * input : block(computeMs).then(() => 2 * input)
    })
  return {
    async map(from: number, count: number) {
      const failures: string[] = []
      let results = 0
      let peakBytes = 0
      for await (const { input, value, error } of node.map('double', numbers(from, count))) {
        if (value !== 2 * input) failures.push(error?.code ?? 'wrong value')
        results += 1
        // Within the loop, because what `map` holds is free after it.
        if (results % (count / HEAP_SAMPLES) === 0) peakBytes = Math.max(peakBytes, heapBytes())
      }
      return { failures, results, peakBytes }
    },
  }
}

function* numbers(from: number, count: number): Generator<number> {
  for (let index = 0; index < count; index += 1) yield from + index
}

/** Maps the inputs from 0 on, and judges only these. */
async function mapAll(
  world: World<Doubler>,
  count: number,
): Promise<{ figures: Figure[]; peakBytes: number }> {
  const { failures, results, peakBytes } = await world.ask('caller', 'map', 0, count)
  const runs = (await world.records('done')).map(({ id }) => id).filter((id) => id >= 0)
  const done = new Set(runs).size
  const figures = [
    figure('done', done, ['exactly', count]),
    figure('results', results, ['exactly', count]),
    figure('ran twice', runs.length - done, ['exactly', 0]),
    none('failed', failures),
  ]
  return { figures, peakBytes }
}

const quick: Workload<Doubler> = {
  name: 'map/quick',
  nodes,
  program: doubler,
  async plan(world) {
    // The simulator cannot measure a heap, so a longer list would only cost time there.
    if (!world.isReal) return (await mapAll(world, 10_000)).figures
    const short = await world.ask('caller', 'map', -100_000, 100_000)
    const { figures, peakBytes } = await mapAll(world, 1_000_000)
    return [
      ...figures,
      figure('% of the heap with 100,000', (100 * peakBytes) / short.peakBytes, ['at most', 120]),
    ]
  },
}

/** Synchronous workers without `concurrency`, and more work than fits into one deadline. */
const computing: Workload<Doubler> = {
  name: 'map/cpu',
  nodes,
  seeds: 0,
  program: (place) => doubler(place, 100),
  async plan(world) {
    const fromMs = world.now()
    const { figures } = await mapAll(world, 300)
    const leastMs = (300 * 100) / 2
    return [...figures, figure('% of capacity', (100 * leastMs) / (world.now() - fromMs), ['at least', 90])]
  },
}

export const longList = [quick, computing]
