/** What the processes of one row do: the caller's loop, and the workers' handlers and other work. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Place } from '../workloads/workload.ts'
import { createBody, OPERATIONS, readId, WORKERS } from './operations.ts'
import type { Row } from './rows.ts'

const BYTES = { '10B': 10, '20KB': 20_000, '200KB': 200_000, '1MiB': 1024 * 1024 }
/** The items of a round, and the time for each. A round that computes is one turn of the event loop. */
const LOOPS = {
  awaits: { items: 1, itemMs: 20 },
  bursts: { items: 12, itemMs: 40 },
  'computes-10': { items: 8, itemMs: 10, computes: true },
  'computes-50': { items: 8, itemMs: 50, computes: true },
}
/** Under half of what two busy cores carry: over all secure links together, and through the store. */
const BYTES_PER_MS = { links: 25_000, store: 8000 }
const CONCURRENCY = 2
/** The parts of a worker's time for the handler and for its other work. Together they stay under half. */
const SHARES = { handler: 0.2, other: 0.25 }
const BLOCKED_MS = 300
const OTHER_MS = 15
const OTHERS_AT_ONCE = 4

/** Blocks the event loop like `execSync`, and leaves the load of the cores to the column for it. */
function stall(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

export function program(place: Place) {
  let isRunning = true
  const load = { leastItemMs: 0 }
  return {
    serve: (row) => serve(place, row),
    ready: () => place.node.ready(30_000),
    disturb: (row) => disturb(place, row, () => isRunning),
    loop: (row) => loop(place, row, { load, isRunning: () => isRunning }),
    offer(perSecond: number) {
      load.leastItemMs = 1000 / perSecond
    },
    stop() {
      isRunning = false
    },
  }
}

async function serve({ node, block, sleep, record }: Place, row: Row): Promise<void> {
  const ms = SHARES.handler * LOOPS[row.loop].itemMs
  const steps = {
    instant: () => undefined,
    'before-await': () => block(ms),
    'after-await': () => nextTurn().then(() => block(ms)),
    timer: () => sleep(ms),
  }
  const work = (body) => {
    record('ran', readId(body))
    return steps[row.handler]()?.then(() => body) ?? body
  }
  const options = row.slots === 'concurrency' ? { concurrency: CONCURRENCY } : {}
  await OPERATIONS[row.operation].serve(node, work, options)
  node.on('topic:gap', ({ reason }) => record('failed', -1, `the gap ${reason}`))
  if (row.node === 'other-calls') node.handle('other', () => stall(OTHER_MS))
  if (row.node === 'other-subscription') await node.subscribe(`other/${node.name}`, () => stall(OTHER_MS))
}

/** Each worker blocks itself, or gives the other one work. */
async function disturb({ node, sleep, record }: Place, row: Row, isRunning: () => boolean): Promise<void> {
  const to = WORKERS.find((name) => name !== node.name)
  const give = () =>
    row.node === 'other-calls' ? node.call('other', 0, { to }) : node.publish(`other/${to}`, 0)
  while (isRunning() && row.node !== 'idle') {
    if (row.node === 'blocked') {
      await sleep(BLOCKED_MS / SHARES.other - BLOCKED_MS)
      stall(BLOCKED_MS)
    } else {
      const given = Array.from({ length: OTHERS_AT_ONCE }, give)
      await Promise.all([...given, sleep((OTHERS_AT_ONCE * OTHER_MS) / SHARES.other)]).catch((error) =>
        record('failed', -1, `other work: ${error.message}`),
      )
    }
  }
}

/** Keeps the load under half of the capacity. */
function computeRoundMs({ operation, caller, loop, body }: Row): number {
  const { items, itemMs } = LOOPS[loop]
  const { copies, isStored } = OPERATIONS[operation]
  const itemBytes = BYTES[body] * copies * (caller === 'client' ? 2 : 1)
  return items * Math.max(itemMs, itemBytes / BYTES_PER_MS[isStored ? 'store' : 'links'])
}

async function loop({ node, block, now, sleep, record }: Place, row: Row, { load, isRunning }) {
  const { items, itemMs, computes } = LOOPS[row.loop]
  const { perform } = OPERATIONS[row.operation]
  const roundMs = computeRoundMs(row)
  const open = []
  const begin = (id) => {
    record('began', id)
    return perform(node, createBody(id, BYTES[row.body])).then(
      () => record('ended', id),
      (error) => record('failed', id, error.message),
    )
  }
  while (isRunning()) {
    const nextAt = now() + Math.max(roundMs, items * load.leastItemMs)
    record('round', open.length)
    for (let item = 0; item < items; item += 1) {
      if (computes) void block(itemMs)
      open.push(begin(open.length))
    }
    if (row.loop === 'awaits') await open.at(-1)
    await (computes ? nextTurn() : sleep(Math.max(0, nextAt - now())))
    // Large bodies need longer rounds. The loop computes meanwhile, because a pause would clear its backlog.
    while (computes && now() < nextAt) await block(items * itemMs).then(() => nextTurn())
  }
  await Promise.all(open)
}
