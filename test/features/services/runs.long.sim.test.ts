/** Runs: many quick calls in a row go to one member, so that they share frames (V2). */

import test from 'ava'
import { simulate } from '../../../src/sim/index.ts'

const WORKERS = ['w1', 'w2', 'w3', 'w4', 'w5']
const OPEN = 100

/** Keeps `open` calls under way. Gives who did the last 1,000 of 2,000, and the most that one had at a time. */
async function farm({ workMs = 1, open = OPEN, handler = {}, optionsOf = (_) => undefined, bytes = 8 }) {
  let most = 0
  const setup = (node, name): void => {
    let running = 0
    const work = async () => {
      running += 1
      most = Math.max(most, running)
      await sim.sleep(workMs)
      running -= 1
      return name
    }
    if (name !== 'caller') node.handle('work', work, handler)
  }
  await using sim = await simulate({
    nodes: ['caller', ...WORKERS],
    seed: 1,
    setup,
    network: { delayMs: [1, 1] },
  })
  await sim.run(1000)
  const workers = []
  let count = 0
  const workOn = async (): Promise<void> => {
    while (count < 2000) {
      const number = count++
      if (number === 1000) most = 0
      workers[number] = await sim.node('caller').call('work', Buffer.alloc(bytes), optionsOf(number))
    }
  }
  await sim.settle(Promise.all(Array.from({ length: open }, workOn)))
  return { workers: workers.slice(1000), most }
}

test('V2: consecutive fast calls are batched to the same worker, and the load stays balanced', async (t) => {
  const { workers, most } = await farm({})
  t.true(meanRun(workers) >= 8, `${meanRun(workers)} calls in a run`)
  t.true(most <= (1.25 * OPEN) / WORKERS.length + 1, `${most} calls at one member`)
})

test('V2: calls are not batched per worker with slow handlers, low load, large bodies or a concurrency limit', async (t) => {
  for (const given of [{ workMs: 30 }, { open: 20 }, { bytes: 4096 }, { handler: { concurrency: 50 } }]) {
    const { workers } = await farm(given)
    t.true(meanRun(workers) < 3, `${JSON.stringify(given)}: ${meanRun(workers)} calls in a run`)
  }
})

test("V13: a call with a key goes to that key's worker, even amid a batch for another worker", async (t) => {
  const { workers } = await farm({ optionsOf: (number) => (number % 10 === 0 ? { key: 'one' } : undefined) })
  t.is(new Set(workers.filter((_, number) => number % 10 === 0)).size, 1)
})

test('V7: a worker that starts failing during a batch of calls gets no further batches', async (t) => {
  let failed = 0
  let count = 0
  const setup = (node, name): void => {
    if (name === 'caller') return
    node.handle('work', () => {
      if (name !== 'w1' || count < 1000) return
      failed += 1
      throw new Error('broken')
    })
  }
  await using sim = await simulate({
    nodes: ['caller', ...WORKERS],
    seed: 1,
    setup,
    network: { delayMs: [1, 1] },
  })
  await sim.run(1000)
  const workOn = async (): Promise<void> => {
    while (count++ < 4000)
      await sim
        .node('caller')
        .call('work')
        .catch(() => {})
  }
  await sim.settle(Promise.all(Array.from({ length: OPEN }, workOn)))
  t.true(failed >= 5 && failed <= (2 * OPEN) / WORKERS.length, `${failed} calls failed`)
})

function meanRun(workers: string[]): number {
  return workers.length / workers.filter((name, at) => name !== workers[at - 1]).length
}
