/**
 * Imports that do not finish (P13).
 */

import test from 'ava'
import { scene, times } from './scene.ts'

function exportOf({ id = 'source', token = 1, keys = 250 } = {}) {
  const entries = times(keys, (index) => ({ key: `${id}/${index}`, value: index }))
  const lines = [{ zmqnet: 'store', format: 1, id, token }, ...entries, { end: true }]
  return lines.map((line) => `${JSON.stringify(line)}\n`)
}

/** "c" dies in the middle of an import. */
async function interrupted(t) {
  const made = await scene(t)
  const { sim, storeOf } = made
  const said: string[] = []
  sim.node('a').on('store:incomplete', ({ text }) => said.push(text))
  async function* half() {
    yield* exportOf().slice(0, 150)
    await new Promise(() => {})
  }
  void storeOf('c').import(half())
  await sim.run(1000)
  sim.crash('c')
  const store = storeOf('d')
  const warnings = async () => {
    await sim.run(2000)
    const { servers } = await sim.settle(store.status())
    return servers.map(({ warnings = [] }) => warnings.map(({ kind }) => kind).join())
  }
  return { ...made, store, said, warnings }
}

test('P13: store.status() warns of an unfinished import until the same import is run again', async (t) => {
  const { sim, store, warnings } = await interrupted(t)
  t.deepEqual(await warnings(), ['import', 'import'])
  await sim.stop('b')
  await sim.restart('b')
  t.deepEqual(await warnings(), ['import', 'import'])
  t.deepEqual(await sim.settle(store.import(exportOf(), { dryRun: true })), { keys: 250 })
  t.deepEqual(await warnings(), ['import', 'import'])
  t.deepEqual(await sim.settle(store.import(exportOf())), { keys: 250 })
  t.is((await sim.settle(store.list())).entries.length, 250)
  t.deepEqual(await warnings(), ['', ''])
})

test('P13: a member emits store:incomplete once for an unfinished import, but not in the first 50 s', async (t) => {
  const { sim, said } = await interrupted(t)
  await sim.run(50_000)
  t.deepEqual(said, [])
  await sim.run(30_000)
  t.is(said.length, 1)
  t.regex(said[0], /import of the store "source" has not finished.*run it again/)
})

test('P13: after an unfinished import, another export needs merge, and clears the warning only if from the same store', async (t) => {
  const { sim, store, warnings, failure } = await interrupted(t)
  for (const other of [{ token: 2 }, { id: 'other' }])
    t.regex((await failure(store.import(exportOf(other)))).message, /has keys already/)
  await sim.settle(store.import(exportOf({ id: 'other' }), { merge: true }))
  t.deepEqual(await warnings(), ['import', 'import'])
  await sim.settle(store.import(exportOf({ token: 0, keys: 0 }), { merge: true }))
  t.deepEqual(await warnings(), ['', ''])
})

test('P13: export() of a store with an unfinished import contains only user keys, not the import marker', async (t) => {
  const { sim, store } = await interrupted(t)
  const keys: unknown[] = []
  const read = async () => {
    for await (const line of store.export()) keys.push(JSON.parse(line).key)
  }
  await sim.settle(read())
  t.deepEqual(keys.slice(1, -1), times(100, (index) => `source/${index}`).sort())
})
