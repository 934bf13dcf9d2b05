/**
 * The seed combines ordinary events in one farm. All nodes start at once, and the work begins without a wait
 * for the mesh. On a busy day all work fits its deadline, so nothing may fail. A bad day adds overload and a
 * broken worker: then jobs may be refused, but few that start may fail, and none afterwards.
 */

import { figure, names, type Workload, type World } from '../workload.ts'
import { Books, type Farm, farm, type Result } from './farm.ts'

const CALLERS = names('caller', 2)
const WORKERS = names('worker', 4)
const nodes = ['office', ...CALLERS, ...WORKERS]
const DAY_MS = 30_000
const EVENTS = 8
const DEADLINE_MS = 10_000

/** Lets the ordinary events happen. They take about a third of the capacity. */
async function ordinary(world: World<Farm>, books: Books, restarting: readonly string[]): Promise<void> {
  const { random, scale } = world
  const any = <T>(list: readonly T[]): T => list[random.below(list.length)] as T
  const staying = nodes.filter((name) => !restarting.includes(name))
  const events = [
    () => books.submit(any(CALLERS), { count: 100 * scale, meanMs: 50 }),
    () => books.submit(any(CALLERS), { count: 40 * scale, meanMs: 100, kind: 'nested' }),
    () => books.submit(any(CALLERS), { count: 3 * scale, meanMs: 4000, deadline: 30_000 }),
    () => world.ask(any(staying), 'block', 200 + random.below(2800)),
  ]
  const roll = async (): Promise<void> => {
    await world.sleep(random.below(DAY_MS / 2))
    for (const name of restarting) await world.restart(name, 20_000)
  }
  const steady = { count: 100 * scale, overMs: DAY_MS, meanMs: 300, kind: 'nested' } as const
  await Promise.all([
    roll(),
    ...CALLERS.map((name) => books.submit(name, steady)),
    ...Array.from({ length: EVENTS }, (_, index) =>
      world.sleep(((index + random.next()) * DAY_MS) / EVENTS).then<unknown>(any(events)),
    ),
  ])
}

const busy: Workload<Farm> = {
  name: 'day/busy',
  nodes,
  seeds: 4,
  program: (place) => farm(place, 4 * place.scale),
  async plan(world) {
    const books = new Books(world)
    await ordinary(world, books, WORKERS.slice(world.random.below(WORKERS.length)))
    return [books.noneFailed(), ...(await books.audit())]
  },
}

const bad: Workload<Farm> = {
  ...busy,
  name: 'day/bad',
  seeds: 2,
  async plan(world) {
    const { random, scale } = world
    const books = new Books(world)
    const flood = (): Promise<Result[]> =>
      books.submit('caller-1', { count: 600 * scale, overMs: 5000, meanMs: 300 })
    await Promise.all([
      ordinary(world, books, WORKERS.slice(1 + random.below(WORKERS.length))),
      world.sleep(random.below(DAY_MS / 2)).then(() => world.ask('worker-1', 'setBroken', true)),
      world.sleep(random.below(DAY_MS - 5000 - DEADLINE_MS)).then(flood),
    ])
    await world.ask('worker-1', 'setBroken', false)
    const evening = await books.submit('caller-1', { count: 100 * scale, meanMs: 100 })
    // A process may block just before a deadline. Such unknown outcomes count as missed deadlines.
    const audit = (await books.audit()).filter(({ what }) => what !== 'outcome unknown')
    const started = (await world.records('started')).length
    const percent = (count: number): number => (100 * count) / started
    const broken = books.failedWith('HANDLER_FAILED')
    return [
      figure('% of the started jobs that failed in their handler', percent(broken), ['under', 5]),
      figure(
        '% of the started jobs that missed their deadline',
        percent(started - books.succeeded - broken),
        ['under', 5],
      ),
      { ...books.noneFailed(evening), what: 'failed afterwards' },
      ...audit,
    ]
  },
}

export const busyDay = [busy, bad]
