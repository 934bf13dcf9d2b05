/** Ordinary programs in real processes, with default options, on a mesh without faults. */

import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import { randomFor } from '../../../src/sim/index.ts'
import { findLibrary } from '../library.ts'
import { below } from '../subject.ts'
import { runReal } from '../workloads/real.ts'
import { type Figure, figure, type Workload, type World } from '../workloads/workload.ts'
import { check, type History, isGrowing, listDoneTimes, measureRate } from './check.ts'
import { OPERATIONS, WORKERS } from './operations.ts'
import { program } from './program.ts'
import { chooseRows, formatRow, type Row } from './rows.ts'

const ROWS = 64
/** A window that is still widening looks like a growing backlog, so such a program plays longer. */
const PHASES_MS = [6000, 4000, 5000]
/** For handlers that start after their caller has its result. */
const LAST_HANDLERS_MS = 10_000
const CLIENT_RIGHTS = {
  allow: ['work', 'has', 'message', 'publish', 'store.read', 'store.write'],
  jobs: ['work'],
}

export async function play({ seed, only, release, callers = release, workers = release }) {
  const libraries = { callers: findLibrary(callers), workers: findLibrary(workers) }
  const findings = []
  const counts = { programs: 0, items: 0 }
  for (const row of chooseRows(randomFor(seed, 'test'), only === undefined ? ROWS : 1, only)) {
    const figures = await runReal(toWorkload(row, libraries), seed).catch((error) => [
      { what: error.message, value: 'stopped:', isMet: false },
    ])
    const describe = (some) => some.map(({ what, value }) => `${value} ${what}`).join(', ')
    const missed = describe(figures.filter(({ isMet }) => !isMet))
    console.log(
      `  ${formatRow(row).padEnd(98)} ${missed ? `FAILED: ${missed}` : describe(figures.filter(({ what }) => /^(items|ms)/.test(what)))}`,
    )
    if (missed) findings.push(`--only "${formatRow(row)}": ${missed}`)
    counts.programs += 1
    counts.items += Number(figures[0].value) || 0
  }
  return { findings, counts }
}

export const shortfalls = (counts, { only }) => below(counts, { programs: only === undefined ? ROWS : 1 })

function listMembers({ caller }: Row): string[] {
  return caller === 'client' ? WORKERS : [...WORKERS, 'caller']
}

function toWorkload(row: Row, libraries): Workload {
  const isClient = row.caller === 'client'
  const store = OPERATIONS[row.operation].isStored ? WORKERS.slice(1) : []
  return {
    name: formatRow(row),
    nodes: listMembers(row),
    isSecure: row.link === 'secure',
    store,
    module: new URL('./program.js', import.meta.url).href,
    setupOf: (name) => ({
      library: name === 'caller' ? libraries.callers : libraries.workers,
      client: isClient && name === 'caller' ? CLIENT_RIGHTS : undefined,
      options: {
        ...(row.link === 'direct' && { sockets: 'direct' }),
        ...(row.operation === 'job' && store.includes(name) && { jobs: true }),
      },
    }),
    program,
    plan: (world) => plan(world, row),
  }
}

async function plan(world: World, row: Row): Promise<Figure[]> {
  await Promise.all(WORKERS.map((name) => world.ask(name, 'serve', row)))
  if (row.caller === 'client') await world.start(['caller'])
  for (const name of listMembers(row)) await world.ask(name, 'ready')
  const length = row.cores === 'busy-cores' ? availableParallelism() : 0
  const threads = Array.from({ length }, () => new Worker('for (;;);', { eval: true }))
  try {
    const [backlog] = await Promise.all([
      watchBacklog(world, row),
      world.ask('caller', 'loop', row),
      ...WORKERS.map((name) => world.ask(name, 'disturb', row)),
    ])
    const history = await awaitHandlers(world, row)
    return [...check(history, OPERATIONS[row.operation]), ...backlog]
  } finally {
    await Promise.all(threads.map((thread) => thread.terminate()))
  }
}

/**
 * Ends the program once its backlog is level. An operation whose slots limit it gets half of its measured
 * capacity for the last phase.
 */
async function watchBacklog(world: World, row: Row): Promise<Figure[]> {
  const { runs, leastPerSecond } = OPERATIONS[row.operation]
  const figures: Figure[] = []
  let since = 0
  let grew = true
  for (const [phase, ms] of PHASES_MS.entries()) {
    await world.sleep(ms)
    const history = await readHistory(world)
    grew = isGrowing({ ...history, round: history.round.filter(({ atMs }) => atMs >= since) }, runs)
    if (!grew) break
    if (phase !== PHASES_MS.length - 2 || leastPerSecond === undefined) continue
    since = world.now()
    const capacity = measureRate(history, runs, { fromMs: since - ms, untilMs: since })
    figures.push(figure('items a second of capacity', capacity, ['at least', leastPerSecond]))
    await world.ask('caller', 'offer', Math.max(capacity, leastPerSecond) / 2)
  }
  await Promise.all([...WORKERS, 'caller'].map((name) => world.ask(name, 'stop')))
  return [...figures, figure('growing backlog', Number(grew), ['exactly', 0])]
}

async function awaitHandlers(world: World, row: Row): Promise<History> {
  for (const endsAt = world.now() + LAST_HANDLERS_MS; ; await world.sleep(100)) {
    const history = await readHistory(world)
    const doneAt = listDoneTimes(history, OPERATIONS[row.operation].runs)
    if (world.now() > endsAt || history.ended.every(({ id }) => Number.isFinite(doneAt[id]))) return history
  }
}

/** The processes answer one after the other, so all records are cut at the same moment. */
async function readHistory(world: World): Promise<History> {
  const history = { round: [], began: [], ended: [], failed: [], ran: [] }
  const askedAt = world.now()
  for (const record of await world.records()) if (record.atMs <= askedAt) history[record.kind].push(record)
  return history
}
