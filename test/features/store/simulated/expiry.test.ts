/**
 * Keys with a `ttl` (P14), in virtual time.
 */

import test from 'ava'
import { scene, times, watcher } from './scene.ts'

const HOUR = 3_600_000
const TEN_YEARS = 3653 * 24 * HOUR
const changesOf = ({ items }) => items.slice(1).flatMap(({ changes }) => changes)

async function linesOf(store) {
  const lines = []
  for await (const line of store.export()) lines.push(line)
  return lines
}

test('P14: a key expires within a second after its ttl, and a watch sees a deletion with expired: true', async (t) => {
  const { sim, storeOf } = await scene(t)
  const store = storeOf('c')
  const seen = watcher(storeOf('d'), '')
  await sim.run(100)
  const ttl = { short: 30_000, long: TEN_YEARS }
  await sim.settle(store.transaction({ put: { long: 1, plain: 2, short: 3 } }, { ttl }))
  await sim.run(29_800)
  const [long, plain, short] = (await sim.settle(store.list())).entries
  t.true(long.expiresIn > TEN_YEARS - 30_000 && short.expiresIn <= 200)
  t.false('expiresIn' in plain || 'expiresIn' in (await sim.settle(store.get('plain'))))
  t.true((await sim.settle(store.get('short'))).expiresIn < short.expiresIn)
  await sim.run(1000)
  await sim.settle(store.delete('long'))
  await sim.run(1000)
  t.deepEqual(
    changesOf(seen)
      .slice(3)
      .map(({ revision, value, ...change }) => change),
    [
      { key: 'short', deleted: true, expired: true },
      { key: 'long', deleted: true },
    ],
  )
})

test('P14: reads and transaction conditions treat an expired key as absent before it is deleted', async (t) => {
  const { sim, storeOf } = await scene(t)
  const store = storeOf('b')
  const overdue = async () => {
    const { revision } = await sim.settle(storeOf('a').put('k', 1, { ttl: 10 }))
    await sim.run(11)
    return revision
  }
  await overdue()
  t.is(await sim.settle(store.get('k')), undefined)
  t.deepEqual((await sim.settle(store.list())).entries, [])
  t.true((await sim.settle(store.transaction({ if: { k: null } }))).ok)
  t.false((await sim.settle(store.transaction({ if: { k: await overdue() }, put: { k: 2 } }))).ok)
  await overdue()
  t.is((await sim.settle(store.update('k', (value = 10) => value + 1))).value, 11)
})

test('P14: put() without a ttl makes an expiring key permanent, also across a restart', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  await sim.settle(storeOf('c').transaction({ put: { stays: 1, goes: 1 }, ttl: 5000 }))
  await sim.settle(storeOf('c').put('stays', 2))
  sim.crash('a')
  sim.launch('a')
  const seen = watcher(storeOf('c'), '')
  await sim.run(6000)
  t.deepEqual(
    changesOf(seen).map(({ key }) => key),
    ['goes'],
  )
  t.deepEqual(Object.keys(await sim.settle(storeOf('c').get('stays'))), ['value', 'revision'])
})

test('P14: ttl "keep" preserves the expiry time of a key, even in a burst of writes through two members', async (t) => {
  const { sim, storeOf } = await scene(t)
  const [a, b] = [storeOf('a'), storeOf('b')]
  sim.skew('b', { wallAheadMs: -HOUR })
  const endsAt = sim.now + 20_000
  await sim.settle(a.put('k', 0, { ttl: 20_000 }))
  await sim.settle(Promise.all(times(200, (n) => (n % 2 ? a : b).put('k', 0, { ttl: 'keep' }))))
  await sim.settle(Promise.all(times(50, (n) => (n % 2 ? a : b).update('k', (v) => v + 1, { ttl: 'keep' }))))
  t.false((await sim.settle(a.transaction({ if: { other: 7 }, put: { k: 0 } }, { ttl: 'keep' }))).ok)
  for (const store of [a, b]) {
    const { value, expiresIn } = await sim.settle(store.get('k'))
    t.is(value, 50)
    t.true(Math.abs(sim.now + expiresIn - endsAt) < 10)
  }
  await sim.settle(a.put('new', 0, { ttl: 'keep' }))
  t.false('expiresIn' in (await sim.settle(a.get('new'))))
})

test('P14: a wall clock that is ahead or jumps forward does not expire a key early on a running member', async (t) => {
  const { sim, storeOf } = await scene(t)
  sim.skew('b', { wallAheadMs: HOUR })
  await sim.settle(storeOf('a').put('k', 1, { ttl: 5000 }))
  await sim.run(100)
  sim.skew('a', { wallAheadMs: 2 * HOUR })
  await sim.run(4800)
  for (const name of ['a', 'b']) t.like(await sim.settle(storeOf(name).get('k')), { value: 1 })
})

test('P14: a serving member that learns of a key late subtracts the elapsed time from its ttl', async (t) => {
  const { sim, storeOf } = await scene(t)
  sim.cutStore('b')
  await sim.settle(storeOf('a').transaction({ put: { k: 1, l: 1 } }, { ttl: 3000 }))
  sim.crash('a')
  await sim.run(3100)
  sim.mendStore('b')
  const asked = [storeOf('b').get('k'), storeOf('b').transaction({ if: { l: null } })]
  t.like(await sim.settle(Promise.all(asked)), [undefined, { ok: true }])
})

test('P14: a ttl keeps running while the store is down, and list() skips whole pages of expired keys', async (t) => {
  const { sim, storeOf } = await scene(t, { store: ['a'] })
  const store = storeOf('c')
  const put = (page) => Object.fromEntries(times(50, (n) => [`old/${page}/${n}`, n]))
  await sim.settle(Promise.all(times(90, (page) => store.transaction({ put: put(page), ttl: 5000 }))))
  await sim.settle(store.transaction({ put: { y: 1, z: 1 }, ttl: 60_000 }))
  sim.crash('a')
  await sim.run(10_000)
  await sim.restart('a')
  const page = await sim.settle(storeOf('a').list('', { limit: 1 }))
  t.like(page, { entries: { 0: { key: 'y' }, length: 1 }, more: true })
  t.true(page.entries[0].expiresIn < 50_000)
})

test('P14: a member whose clock is behind never extends a loaded key beyond its ttl', async (t) => {
  const { sim, storeOf } = await scene(t)
  sim.crash('b')
  sim.skew('a', { wallAheadMs: HOUR })
  await sim.settle(storeOf('a').put('k', 1, { ttl: 5000 }))
  sim.crash('a')
  await sim.restart('b')
  t.true((await sim.settle(storeOf('b').get('k'))).expiresIn <= 5000)
})

test('P14: import() keeps the expiry times of the export, and skips expired keys', async (t) => {
  const { sim, storeOf } = await scene(t)
  const store = storeOf('c')
  await sim.settle(Promise.all(times(120, (n) => store.put(`k/${n}`, Buffer.of(n), { ttl: HOUR }))))
  await sim.settle(store.put('short', 1, { ttl: 1000 }))
  const lines = await sim.settle(linesOf(store))
  await sim.settle(store.transaction({ put: { short: 2 }, delete: ['k/7'] }))
  await sim.run(5000)
  t.deepEqual(await sim.settle(store.import(lines, { merge: true })), { keys: 120 })
  const { value, expiresIn } = await sim.settle(store.get('k/7'))
  t.deepEqual(value, Buffer.of(7))
  t.true(expiresIn < HOUR - 5000 && expiresIn > HOUR - 6000)
  t.is((await sim.settle(store.get('short'))).value, 2)
  const replaced = [lines[0], '{"key":"short","value":3}\n', lines.at(-2), '{"end":true}\n']
  await sim.settle(store.import(replaced, { merge: true }))
  t.is(await sim.settle(store.get('short')), undefined)
})

test('P14: an invalid ttl fails with an error that names the remedy, and writes nothing', async (t) => {
  const { sim, storeOf, failure } = await scene(t)
  const store = storeOf('c')
  const many = Object.fromEntries(times(51, (n) => [n, n]))
  const head = '{"zmqnet":"store","format":1,"token":0}\n'
  for (const [write, message] of [
    ...[0, -1, null, '30m', Number.NaN, -1 / 0, {}].map((ttl) => [
      () => store.put('k', 1, { ttl }),
      /'keep', or Infinity/,
    ]),
    [() => store.update('k', t.fail, { ttl: '5' }), /'keep', or Infinity/],
    [() => store.delete('k', { ttl: 5 }), /no option "ttl"/],
    [() => store.transaction({ put: { k: 1 } }, { ttl: new Date() }), /'keep', or Infinity/],
    [() => store.transaction({ put: { k: 1 } }, { ttl: { K: 5 } }), /names "K", which is not in "put"/],
    [() => store.transaction({ put: { k: 1 }, ttl: 6 }, { ttl: 5 }), /"ttl" twice/],
    [() => store.transaction({ put: many }, { ttl: 5 }), /counts twice; split it/],
    [
      () => store.import([head, '{"key":"k","expiring":{"value":1,"ttl":5}}']),
      /line 2: "expiring" needs "at"/,
    ],
  ])
    t.regex((await failure(write())).message, message)
  t.deepEqual((await sim.settle(store.list())).entries, [])
})

test('P14: update() keeps the lifetime of a key, and ttl Infinity ends it in update, put and touch', async (t) => {
  const { sim, storeOf } = await scene(t)
  const store = storeOf('c')
  const lifetimeAfter = async (write) => {
    await sim.settle(store.put('k', 1, { ttl: HOUR }))
    await sim.settle(write())
    const { value, expiresIn } = await sim.settle(store.get('k'))
    return [value, expiresIn > HOUR - 1000]
  }
  const forever = { ttl: Number.POSITIVE_INFINITY }
  t.deepEqual(await lifetimeAfter(() => store.update('k', (n) => n + 1)), [2, true])
  t.deepEqual(await lifetimeAfter(() => store.update('k', (n) => n + 1, forever)), [2, false])
  t.deepEqual(await lifetimeAfter(() => store.put('k', 3, forever)), [3, false])
  t.deepEqual(await lifetimeAfter(() => store.touch('k', forever)), [1, false])
  t.false('expiresIn' in (await sim.settle(store.get('k'))))
  t.false(await sim.settle(store.touch('missing', forever)))
})

for (const isApart of [false, true])
  test(`P14: a member that opens the store with its clock ahead deletes no live key${isApart ? ', also if it meets the others late' : ''}`, async (t) => {
    const { sim, storeOf } = await scene(t)
    await sim.settle(storeOf('a').put('k', 1, { ttl: 60_000 }))
    const endsAt = sim.now + 60_000
    sim.crash('b')
    sim.skew('b', { wallAheadMs: 2 * HOUR })
    if (isApart) sim.partition(['b'], ['a', 'c', 'd'])
    await sim.restart('b')
    if (isApart) await sim.run(2500)
    else t.like(await sim.settle(storeOf('b').get('k')), { value: 1 })
    sim.heal()
    await sim.run(20_000)
    for (const name of ['a', 'b']) {
      const { expiresIn } = await sim.settle(storeOf(name).get('k'))
      t.true(Math.abs(sim.now + expiresIn - endsAt) < 100)
    }
  })

test("P14: a key that is written while an opening member waits for the others' clocks expires on time there", async (t) => {
  const { sim, storeOf } = await scene(t)
  await sim.settle(storeOf('a').put('older', 1, { ttl: 60_000 }))
  sim.crash('b')
  sim.pause('d')
  sim.launch('b')
  await sim.run(100)
  await sim.settle(storeOf('a').put('k', 1, { ttl: 5000 }))
  const endsAt = sim.now + 5000
  await sim.run(3000)
  const { expiresIn } = await sim.settle(storeOf('b').get('k'))
  const lateMs = sim.now + expiresIn - endsAt
  t.true(Math.abs(lateMs) < 25, `${lateMs} ms late`)
})
