/**
 * Five workers restart one after the other, during jobs of up to 15 s that call and publish at their end. The
 * jobs fit the drain, and four workers can carry the load, so nothing has to fail.
 */

import { names, type Workload } from '../workload.ts'
import { Books, type Farm, farm } from './farm.ts'

const WORKERS = names('worker', 5)
/** By then each worker has long jobs. */
const FIRST_RESTART_MS = 5000

export const rollingRestart: Workload<Farm> = {
  name: 'rolling-restart',
  nodes: ['office', 'caller', ...WORKERS],
  seeds: 2,
  program: (place) => farm(place, 4 * place.scale),
  async plan(world) {
    const books = new Books(world)
    await books.ready(this.nodes)
    const batch = { count: 80 * world.scale, overMs: 70_000, kind: 'nested', deadline: 60_000 } as const
    const roll = async (): Promise<void> => {
      await world.sleep(FIRST_RESTART_MS)
      for (const name of WORKERS) await world.restart(name, 20_000)
    }
    await Promise.all([
      roll(),
      ...[500, 10_000].map((meanMs) => books.submit('caller', { ...batch, meanMs })),
    ])
    return [books.noneFailed(), ...(await books.audit())]
  },
}
