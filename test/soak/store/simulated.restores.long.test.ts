/** The proof of restores in the simulator (P11), a planted fault, and what a restore must not be mistaken for. */

import test from 'ava'
import { unavailable } from '../../../src/features/store/protocol/failures.ts'
import { META, Meta, recordOf, writeOf } from '../../../src/features/store/server/records.ts'
import { simulate } from '../../../src/sim/index.ts'
import { changed, PLANTS } from './plants.ts'
import { Restorable } from './restorable.ts'
import { Copy, proveRestore, proveRestoredLifetimes } from './restores.ts'

const SERVERS = ['a', 'b']
/** In virtual time. */
const DOWN_MS = 1000
const REJOIN_MS = 3000

async function start(t, change = () => ({})) {
  const disk = new Restorable()
  const wrapStore = () => changed(disk.source, change, (ms) => sim.sleep(ms))
  const sim = await simulate({ seed: 1, nodes: [...SERVERS, 'c', 'd'], store: SERVERS, wrapStore })
  t.teardown(() => sim.close())
  const client = await sim.client({ seeds: ['c'] })
  const stores = [sim.node('c').store, sim.node('d').store, client.store]
  const restart = async (meanwhile = () => {}) => {
    for (const name of SERVERS) sim.crash(name)
    await meanwhile()
    await sim.sleep(DOWN_MS)
    for (const name of SERVERS) await sim.restart(name)
    await sim.sleep(REJOIN_MS)
  }
  const run = (work) => sim.settle(work(), 300_000)
  const site = { stores, backUp: async () => disk.backUp(), pause: (ms) => sim.sleep(ms), now: () => sim.now }
  const prove = (restore, proof = proveRestore) => run(() => proof({ ...site, restore }))
  return { sim, disk, stores, restart, run, prove }
}

const RESTORES = {
  'while its members are down': ({ disk, restart }) => restart(() => disk.restore()),
  'under running members': ({ disk, sim }) => sim.sleep(DOWN_MS).then(() => disk.restore()),
  'and written past its old revision before a member notices': async ({ disk, sim }) => {
    await sim.sleep(DOWN_MS)
    await disk.restore(100)
  },
}

for (const [how, restore] of Object.entries(RESTORES))
  test.serial(`a store that is restored ${how} keeps its consistency guarantees`, async (t) => {
    const scene = await start(t)
    t.deepEqual(await scene.prove(() => restore(scene)), [])
  })

for (const [how, restore] of Object.entries(RESTORES))
  test.serial(`a store that is restored ${how} keeps the TTLs of its keys`, async (t) => {
    const scene = await start(t)
    t.deepEqual(await scene.prove(() => restore(scene), proveRestoredLifetimes), [])
  })

/** The planted fault: a member that reads the lifetime of a key deletes both. */
function expireAtLoad(engine) {
  return {
    async read(range, ms) {
      const page = await engine.read(range, ms)
      if (page.entries.some(({ key }) => key === 'x/brief/lasting'))
        await engine.commit(
          { conditions: [], writes: [{ key: 'k/brief/lasting' }, { key: 'x/brief/lasting' }] },
          ms,
        )
      return page
    },
  }
}

for (const { finds, change } of [
  { finds: 'early', change: expireAtLoad },
  PLANTS['ignored-ttl'],
  PLANTS['no-sweep'],
])
  test.serial(`proveRestoredLifetimes() detects an injected expiry bug of the kind "${finds}"`, async (t) => {
    const { disk, restart, prove } = await start(t, change)
    const findings = await prove(() => restart(() => disk.restore()), proveRestoredLifetimes)
    t.true(
      findings.some(({ kind }) => kind === finds),
      JSON.stringify(findings),
    )
  })

/** The planted fault: an opening raises no tokens, and claims that no earlier generation has lost anything. */
function denyRestores(engine) {
  const far = { from: 2 ** 40, head: 2 ** 40 }
  return {
    commit({ conditions, writes }, ms) {
      if (writes[0]?.key !== META) return engine.commit({ conditions, writes }, ms)
      const meta = recordOf(META, Meta, writes[0].value)
      const ancestors = [...(meta.ancestors ?? []), { generation: '' }].map((each) => ({ ...each, ...far }))
      return engine.commit(
        { conditions, writes: [writeOf(META, Meta, { ...meta, offset: 0, ancestors })] },
        ms,
      )
    },
  }
}

test.serial('proveRestore() reports watch and token violations if the engine hides a restore', async (t) => {
  const { disk, restart, prove } = await start(t, denyRestores)
  const findings = await prove(() => restart(() => disk.restore()))
  t.deepEqual([...new Set(findings.map(({ kind }) => kind))], ['watch', 'token'])
})

test.serial('a store restart and store.import() neither reset a watch nor release a lock', async (t) => {
  const { stores, restart, run } = await start(t)
  const [store] = stores
  const copy = new Copy(stores[2])
  const work = async (lock) => {
    await copy.read()
    await store.put('flags/before', 1)
    await restart()
    const lines = []
    for await (const line of store.export()) lines.push(line)
    await store.import(lines, { merge: true })
    await store.put('flags/after', 2, { lock })
    await copy.readUntil('flags/after')
  }
  await run(() => store.lock('leader', work, { ttl: 60_000 }))
  t.like(copy, { resets: 1, values: { 'flags/before': 1, 'flags/after': 2 } })
})

test.serial(
  'after a restore, a former lock holder gets LOCK_LOST even if the new lock has the same revision',
  async (t) => {
    const { disk, stores, restart, run } = await start(t)
    const [store, other] = stores
    const ownerRevision = async () =>
      (await disk.source.connect('').read({ from: 'o/leader', limit: 1 })).entries[0].revision
    await run(async () => {
      await store.put('a', 1)
      disk.backUp()
      await restart()
      const work = async (lock) => {
        const revision = await ownerRevision()
        await restart(() => disk.restore())
        await other.lock('leader', async () => {
          t.is(await ownerRevision(), revision)
          await t.throwsAsync(store.put('a', 2, { lock }), { code: 'LOCK_LOST' })
        })
      }
      await store.lock('leader', work, { ttl: 600_000 })
    })
  },
)

test.serial(
  'a store restored on a full disk serves reads, and grants locks only once it can raise its tokens',
  async (t) => {
    const { disk, stores, restart, run } = await start(t)
    const [store] = stores
    const tokenOf = () => store.lock('x', ({ token }) => token)
    await run(async () => {
      await store.put('a', 1)
      disk.backUp()
      await restart()
      const before = await tokenOf()
      disk.isFull = true
      await restart(() => disk.restore())
      t.like(await store.get('a'), { value: 1 })
      await t.throwsAsync(tokenOf(), { code: 'STORE_FAILED' })
      disk.isFull = false
      t.true((await tokenOf()) > before)
    })
  },
)

for (const [how, restore] of Object.entries(RESTORES).slice(0, 2))
  test.serial(
    `store.update() runs again if the store is restored ${how}, even at the same revision`,
    async (t) => {
      const scene = await start(t)
      const [other, , store] = scene.stores
      const seen: string[] = []
      await scene.run(async () => {
        let lost = await other.put('a', 'first')
        scene.disk.backUp()
        for (let count = 0; count < 6; count++) lost = await other.put('a', 'lost')
        const change = async (value) => {
          if (seen.push(value) === 1) {
            await restore(scene)
            await scene.sim.sleep(REJOIN_MS)
            let revision = 0
            while (revision < lost.revision) revision = (await other.put('a', 'confirmed')).revision
            t.is(revision, lost.revision)
          }
          return `${value}, changed`
        }
        await store.update('a', change, { deadline: 60_000 })
        t.like(await other.get('a'), { value: 'confirmed, changed' })
      })
      t.deepEqual(seen, ['lost', 'confirmed'])
    },
  )

test.serial(
  'store.update() does not run its callback again after a plain restart of the store',
  async (t) => {
    const { stores, restart, run } = await start(t)
    let runs = 0
    await run(async () => {
      await stores[0].put('a', 0)
      await stores[0].update('a', () => restart().then(() => ++runs), { deadline: 60_000 })
    })
    t.is(runs, 1)
  },
)

test.serial(
  'a member disconnected since before the backup detects a restore: tokens rise, watches drop lost keys',
  async (t) => {
    let [engines, isCut] = [0, false]
    const reach = (): void => {
      if (isCut) throw unavailable('it is cut off')
    }
    const cuttable = (engine) => ({
      read: async (range, ms) => reach() ?? engine.read(range, ms),
      commit: async (transaction, ms) => reach() ?? engine.commit(transaction, ms),
      async *follow(after, signal) {
        for await (const item of engine.follow(after, signal)) yield reach() ?? item
      },
    })
    const { sim, disk, run } = await start(t, (engine) => (engines++ === 0 ? cuttable(engine) : {}))
    const { store } = sim.node('c')
    const copy = new Copy(store)
    const tokenOf = () => store.lock('x', ({ token }) => token)
    await run(async () => {
      await sim.sleep(REJOIN_MS)
      isCut = true
      await sim.sleep(REJOIN_MS)
      await store.put('flags/kept', 1)
      disk.backUp()
      await tokenOf()
      const highest = await tokenOf()
      await store.put('flags/lost', 1)
      await copy.readUntil('flags/lost')
      await sim.stop('b')
      await disk.restore()
      isCut = false
      await sim.sleep(REJOIN_MS)
      const token = await tokenOf()
      for (let count = 0; count < 10; count++) await store.put('other', count)
      await store.put('flags/last', 1)
      await copy.readUntil('flags/last')
      t.deepEqual([token > highest, Object.keys(copy.values)], [true, ['flags/kept', 'flags/last']])
    })
  },
)
