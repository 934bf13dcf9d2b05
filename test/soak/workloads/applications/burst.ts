/**
 * `Promise.all` over very many calls. Refusing all of them would be true, so the work done has a goal, too.
 */

import { figure, names, type Workload } from '../workload.ts'
import { Books, type Farm, farm } from './farm.ts'

const nodes = ['caller', ...names('worker', 4)]
/** So many calls may wait for a worker (docs/reference/limits.md). */
const MAX_WAITING = 65_536

/** The places cannot do all jobs within the deadline. */
const limited: Workload<Farm> = {
  name: 'promise-all/limited',
  nodes,
  program: (place) => farm(place, 4 * place.scale),
  async plan(world) {
    const books = new Books(world)
    await books.ready(nodes)
    await books.submit('caller', { count: 10_000 * world.scale, meanMs: 200 })
    const firstMs = (await world.records('started')).reduce(
      (least, { atMs }) => Math.min(least, atMs),
      world.now(),
    )
    // Before this period the caller may still make its calls, and after it their deadline is near.
    const period = { places: 16 * world.scale, fromMs: firstMs + 2000, untilMs: firstMs + 8000 }
    return [await books.capacity('% of capacity', period), ...(await books.audit())]
  },
}

const unlimited: Workload<Farm> = {
  name: 'promise-all/unlimited',
  nodes,
  program: farm,
  async plan(world) {
    const books = new Books(world)
    await books.ready(nodes)
    const count = 10_000 * world.scale
    const done = (await books.submit('caller', { count, meanMs: 10 })).filter(({ error }) => !error)
    return [
      figure(`done, of ${count}`, done.length, ['at least', Math.min(count, MAX_WAITING)]),
      ...(await books.audit()),
    ]
  },
}

/** The caller computes for longer than the timeout of an attempt, before its calls have left. */
const busyCaller: Workload<Farm> = {
  name: 'promise-all/busy-caller',
  nodes: ['caller', 'worker'],
  program: farm,
  async plan(world) {
    const books = new Books(world)
    await books.ready(this.nodes)
    await books.submit('caller', { count: 5000 * world.scale, meanMs: 0, blockMs: 3000 })
    return [books.noneFailed(), ...(await books.audit())]
  },
}

export const burst = [limited, unlimited, busyCaller]
