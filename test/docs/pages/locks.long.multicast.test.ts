/** The code of the guide to locks and tasks does what the guide says. */

import type { ExecutionContext } from 'ava'
import { HANGS_MS, signal } from '../../support/mesh.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

const start = (t: ExecutionContext, name = 'alpha') =>
  libraryFor(t).createNode({ name, network: 'farm', store: true })

/** The timers of the guide take seconds. */
const hastened = (code: string): string => code.replace(/every\(\d+/, 'every(20')

testPage('docs/guides/locks.md', {
  LOCK_BUSY: async (t, code) => {
    const node = await start(t)
    const signals: unknown[] = []
    const scene = { node, backUp: (options: { signal: unknown }) => signals.push(options.signal) }
    const { printed } = await node.store.lock('backup', () => evaluate(t, code, scene))
    t.deepEqual([printed.lines, signals], [['another process makes the backup'], []])
    t.deepEqual((await evaluate(t, code, scene)).printed.lines, [])
    t.true(signals[0] instanceof AbortSignal)
  },
  "'paid/7'": async (t, code) => {
    const node = await start(t)
    await evaluate(t, code, { node })
    t.like(await node.store.get('paid/7'), { value: true })
  },
  memoryUsage: async (t, code) => {
    const node = await libraryFor(t).createNode({ name: 'alpha', network: 'farm' })
    const messages = await node.subscribe('memory/alpha')
    await evaluate(t, hastened(code), { node })
    for (const seq of [1, 2]) t.like((await messages.next()).value, { seq })
  },
  "'price-feed'": async (t, code) => {
    const node = await libraryFor(t).createNode({ network: 'farm' })
    const prices = await node.subscribe('price')
    await evaluate(t, code, { node, readPrices: () => [7] })
    t.like((await prices.next()).value, { value: 7 })
  },
  "'scheduler'": async (t, code) => {
    const worker = await start(t, 'worker')
    const calls = { alpha: signal(), bravo: signal() }
    worker.handle('square', (_, { from }) => calls[from as 'alpha' | 'bravo'].resolve())
    const [alpha, bravo] = await Promise.all([start(t, 'alpha'), start(t, 'bravo')])
    await Promise.all([alpha.ready(HANGS_MS), bravo.ready(HANGS_MS)])
    await evaluate(t, hastened(code), { node: alpha })
    await calls.alpha.promise
    await evaluate(t, hastened(code), { node: bravo })
    t.like(await worker.store.get('leader'), { value: 'alpha' })
    await alpha.close()
    await calls.bravo.promise
    t.like(await worker.store.get('leader'), { value: 'bravo' })
  },
})
