/**
 * One worker of four throws at once, so it always looks free. The others could do all jobs. There are 2,000
 * in both worlds, because more jobs would hide the first failures.
 */

import { figure, names, type Workload } from '../workload.ts'
import { Books, type Farm, farm } from './farm.ts'

const WORKERS = names('worker', 4)
const JOBS = 2000
const meanMs = 40

function broken(arrival: 'burst' | 'steady', concurrency?: number): Workload<Farm> {
  return {
    name: `broken/${arrival}/${concurrency ? 'limited' : 'unlimited'}`,
    nodes: ['caller', ...WORKERS],
    program: (place) => farm(place, concurrency),
    async plan(world) {
      const books = new Books(world)
      await books.ready(this.nodes)
      const victim = WORKERS[world.random.below(WORKERS.length)] as string
      await world.ask(victim, 'setBroken', true)
      const results = await books.submit('caller', {
        count: JOBS,
        meanMs,
        overMs: arrival === 'burst' ? 0 : 8000,
      })
      await world.ask(victim, 'setBroken', false)
      const between = await books.submit('caller', { count: 100 * world.scale, meanMs, overMs: 30_000 })
      const fromMs = world.now()
      const after = await books.submit('caller', { count: 600, meanMs, overMs: 2000 })
      const own = (await world.records('finished')).filter(({ by, atMs }) => by === victim && atMs > fromMs)
      return [
        figure('% failed while it is broken', (100 * results.filter(({ error }) => error).length) / JOBS, [
          'under',
          5,
        ]),
        // A quarter, less three standard deviations of a random choice.
        figure('% that it does 30 s after its repair', (100 * own.length) / after.length, ['at least', 20]),
        { ...books.noneFailed([...between, ...after]), what: 'failed after its repair' },
        ...(await books.audit()),
      ]
    },
  }
}

export const brokenWorker = [broken('burst', 8), broken('burst'), broken('steady', 8), broken('steady')]
