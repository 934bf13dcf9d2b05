/**
 * More jobs come than the workers can do. The workers must spend their time on jobs that succeed, the rest
 * must be refused without running, and no caller may starve.
 */

import { figure, names, type Workload } from '../workload.ts'
import { Books, type Farm, farm } from './farm.ts'

/** At 150%, the wait reaches the default deadline after 30 s. A collapse shows only after that. */
const LOAD_MS = 45_000

function overloaded(percent: number, callerCount: number): Workload<Farm> {
  const callers = names('caller', callerCount)
  return {
    name: `overload/${percent}/${callerCount === 1 ? 'one-caller' : 'three-callers'}`,
    nodes: [...callers, ...names('worker', 4)],
    program: (place) => farm(place, 2 * place.scale),
    async plan(world) {
      const books = new Books(world)
      await books.ready(this.nodes)
      const places = 8 * world.scale
      const meanMs = 500
      const count = ((percent / 100) * places * LOAD_MS) / meanMs / callerCount
      const fromMs = world.now()
      const untilMs = fromMs + LOAD_MS
      const results = await Promise.all(
        callers.map((name) => books.submit(name, { count, meanMs, overMs: LOAD_MS })),
      )
      const done = results.map((each) => each.filter(({ error }) => !error).length)
      const share = (100 * Math.min(...done) * callerCount) / done.reduce((sum, each) => sum + each)
      return [
        await books.capacity('% of capacity', { places, fromMs, untilMs }),
        await books.capacity('% of capacity, last 10 s', { places, fromMs: untilMs - 10_000, untilMs }),
        ...(callerCount > 1 ? [figure('% of its share, poorest caller', share, ['at least', 80])] : []),
        ...(await books.audit()),
      ]
    },
  }
}

/** Two synchronous workers at 300%, where the wait reaches the deadline after 15 s. */
function computing(concurrency?: number): Workload<Farm> {
  return {
    name: `overload/cpu/${concurrency ? 'limited' : 'unlimited'}`,
    nodes: ['caller', ...names('worker', 2)],
    seeds: 0,
    program: (place) => farm(place, concurrency),
    async plan(world) {
      const books = new Books(world)
      await books.ready(this.nodes)
      const fromMs = world.now()
      await books.submit('caller', { count: 600, meanMs: 200, overMs: 20_000, kind: 'computes' })
      const period = { places: 2, fromMs, untilMs: fromMs + 20_000 }
      return [await books.capacity('% of capacity', period), ...(await books.audit())]
    },
  }
}

export const overload = [
  ...[150, 300].flatMap((percent) => [overloaded(percent, 1), overloaded(percent, 3)]),
  computing(1),
  computing(),
]
