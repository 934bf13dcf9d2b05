/** A burst of calls whose handlers go on after an `await`. */

import test from 'ava'
import { CountedMesh } from '../../support/counted-mesh.ts'
import { startMesh } from '../../support/mesh.ts'

const compute = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const OPTIONS = { to: 'bravo', deadline: 60_000 }

for (const [when, wait] of [
  ['a settled promise', () => undefined],
  ['I/O', (gate) => gate],
])
  test.serial(
    `a finished reply is sent before the next handler, which awaited ${when}, blocks the event loop`,
    async (t) => {
      const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
      const sentBefore = []
      let [begun, open] = [0, undefined]
      const gate = new Promise((resolve) => {
        open = resolve
      })
      bravo.handle('render', async (number) => {
        if (++begun === 3) setImmediate(open)
        await wait(gate)
        // Each continuation gets a task of its own, as after real I/O.
        if (wait(gate)) await new Promise((resolve) => setImmediate(resolve))
        sentBefore.push(bravo.status().counters.framesSent)
        compute(20)
        return number
      })
      t.deepEqual(
        await Promise.all([0, 1, 2].map((number) => alpha.call('render', number, OPTIONS))),
        [0, 1, 2],
      )
      t.true(sentBefore[0] < sentBefore[1] && sentBefore[1] < sentBefore[2], `frames sent: ${sentBefore}`)
    },
  )

for (const [how, later] of [
  ['nextTick', (task) => process.nextTick(task)],
  ['a promise and nextTick', (task) => Promise.resolve().then(() => process.nextTick(task))],
])
  test.serial(
    `a handler that batches with ${how} gets a burst of calls in batches, and in order`,
    async (t) => {
      const { alpha, bravo } = await startMesh(t, ['alpha', 'bravo'])
      const batches = []
      let batch: { keys: number[]; done: Promise<unknown> } | undefined
      const load = (key) => {
        batch ??= {
          keys: [],
          done: new Promise(later).then(() => {
            batches.push(batch.keys)
            batch = undefined
          }),
        }
        batch.keys.push(key)
        return batch.done
      }
      bravo.handle('load', async (key) => await load(key))
      const keys = Array.from({ length: 1000 }, (_, key) => key)
      await Promise.all(keys.map((key) => alpha.call('load', key, OPTIONS)))
      t.deepEqual(batches.flat(), keys)
      // A stall ends a slice, and so a batch. It would take hundreds of them to fail this.
      t.true(batches.length < 250, `${batches.length} batches`)
    },
  )

test('100 async handlers that compute briefly after an await run within 3 event loop turns', async (t) => {
  const mesh = new CountedMesh()
  const [alpha, bravo] = await mesh.start('alpha', 'bravo')
  const turns = new Set()
  bravo.handle('load', async () => {
    await undefined
    mesh.nowMs += 1
    turns.add(mesh.turns)
  })
  const calls = Array.from({ length: 100 }, () => alpha.call('load', 0, OPTIONS))
  await mesh.settle()
  await Promise.all(calls)
  t.true(turns.size <= 3, `${turns.size} turns`)
})
