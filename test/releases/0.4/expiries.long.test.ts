/** Keys with a `ttl` beside release 0.4, which does not know them. */

import test from 'ava'
import { HANGS_MS, temporaryFolder, until } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { start } from '../shared/data.ts'
import { all } from '../shared/mesh.ts'
import { withRelease } from './release.ts'

const PATIENT = { deadline: HANGS_MS }
const HOUR = { ttl: 3_600_000, ...PATIENT }

const check = (title, body) => test.serial(title, withRelease, body)
const newStore = (t) => ({ store: { dir: temporaryFolder(t) } })
const keysOf = async ({ store }) => (await store.list('', PATIENT)).entries.map(({ key }) => key)

async function clientAt(t, { name, address }) {
  const client = await today.library.connect(name, { seeds: [address], timeout: HANGS_MS })
  t.teardown(() => client.close({ drain: 0 }))
  return client
}

/** Resolves when all that were given a store have opened it, and the last node knows that. */
async function meshOf(t, ...members) {
  const nodes = []
  for (const [version, options] of members) {
    const seeds = nodes.map(({ address }) => address)
    const node = await start(t, version, { name: `node-${nodes.length}`, seeds, ...options })
    await keysOf(node)
    await until(() => node.peers().length >= nodes.length, 'the mesh')
    nodes.push(node)
  }
  return nodes
}

const writesOf = ({ store }, key) => [
  () => store.put(`${key}/put`, 1, HOUR),
  () => store.update(`${key}/update`, () => 1, HOUR),
  () => store.transaction({ put: { [`${key}/transaction`]: 1 } }, HOUR),
]

async function isRefused(t, user) {
  const keeping = [() => user.store.put('a', 1, { ttl: 'keep' }), () => user.store.increment('a')]
  for (const write of [...writesOf(user, 'a'), ...keeping]) {
    const error = await t.throwsAsync(write, {
      code: 'STORE_FAILED',
      message: /(update|upgrade).*0\.5|0\.5.*(update|upgrade)/,
    })
    t.not(error.outcome, 'unknown')
  }
  t.deepEqual(await keysOf(user), [])
}

check('0.4 opens a store with lifetimes, and its write makes a key permanent', async (t, release) => {
  const options = newStore(t)
  const first = await start(t, today, options)
  await first.store.transaction({ put: { untouched: 1, written: 2 } }, HOUR)
  const { id } = await first.store.status()
  await first.close()
  const old = await start(t, release, { ...options, storeId: id })
  t.deepEqual(await keysOf(old), ['untouched', 'written'])
  await old.store.update('written', (value) => value + 1)
  await old.close()
  const { store } = await start(t, today, options)
  t.true((await store.get('untouched')).expiresIn < HOUR.ttl)
  t.like(await store.get('written'), { value: 3, expiresIn: undefined })
})

check('a key that 0.4 writes beside a running member outlives its ttl', async (t, release) => {
  // They do not meet, so 0.4 makes its own commit.
  const options = newStore(t)
  const [[node], [old]] = [await meshOf(t, [today, options]), await meshOf(t, [release, options])]
  const watch = old.store.watch('witness', { signal: AbortSignal.timeout(HANGS_MS) })
  await watch.next()
  await node.store.transaction({ put: { written: 1, witness: 1 } }, { ttl: { written: 1500, witness: 2000 } })
  await old.store.put('written', 2)
  t.like((await all(watch, 2))[1], { changes: [{ key: 'witness', deleted: true }] })
  t.like(await node.store.get('written'), { value: 2, expiresIn: undefined })
})

for (const place of [0, 1])
  check(`a write with ttl passes a serving member of 0.4 that is node-${place}`, async (t, release) => {
    const options = newStore(t)
    const servers = [0, 1].map((index) => [index === place ? release : today, options])
    const nodes = await meshOf(t, ...servers, [today])
    // Updates choose their member by the key, so there are several keys.
    for (const [index, user] of [nodes[1 - place], nodes[2], await clientAt(t, nodes[2])].entries()) {
      for (const key of 'abcdef') for (const write of writesOf(user, `${index}/${key}`)) await write()
      const { entries } = await user.store.list(`${index}/`)
      t.is(entries.filter(({ expiresIn }) => expiresIn > 0).length, 18)
    }
  })

check('a write with ttl waits for the restart of the only serving member of 0.5', async (t, release) => {
  const options = newStore(t)
  const [, newer, user] = await meshOf(t, [release, options], [today, options], [today])
  await user.store.put('a', 1, HOUR)
  await newer.close()
  await until(() => user.peers().length === 1, 'the goodbye')
  const written = user.store.put('b', 1, HOUR)
  await start(t, today, { name: newer.name, seeds: [user.address], ...options })
  await t.notThrowsAsync(written)
})

check('a write with ttl fails with the cure when only 0.4 serves', async (t, release) => {
  const [, member] = await meshOf(t, [release, newStore(t)], [today])
  await isRefused(t, member)
  await isRefused(t, await clientAt(t, member))
})

check('a write with ttl fails with the cure when the node of a client is of 0.4', async (t, release) => {
  const [server] = await meshOf(t, [release, newStore(t)])
  await isRefused(t, await clientAt(t, server))
  const [, relay] = await meshOf(t, [today, newStore(t)], [release])
  await isRefused(t, await clientAt(t, relay))
})

check('0.4 refuses a line of an export with a lifetime, whatever the head says', async (t, release) => {
  const [node, old, next] = await Promise.all(
    [today, release, today].map((each) => start(t, each, newStore(t))),
  )
  await node.store.put('session', 1, HOUR)
  const lines = (await all(node.store.export())).join('').trim().split('\n')
  const head = JSON.stringify({ ...JSON.parse(lines[0]), format: 1 })
  const around = (line) => [`${head}\n${line}\n{"end":true,"revision":1}\n`]
  await t.throwsAsync(old.store.import(node.store.export()))
  await t.throwsAsync(old.store.import(around(lines[1])), { message: /line 2/ })
  t.deepEqual(await keysOf(old), [])
  t.like(await old.store.import(around('{"key":"session","value":1}')), { keys: 1 })
  await next.store.import(node.store.export())
  t.true((await next.store.get('session')).expiresIn <= HOUR.ttl)
})

check('an export without lifetimes has the same bytes as that of 0.4', async (t, release) => {
  const options = newStore(t)
  const [[node], [old]] = [await meshOf(t, [today, options]), await meshOf(t, [release, options])]
  await node.store.put('plain', 0, HOUR)
  const put = { plain: 1, bytes: Buffer.from([0, 255]), date: new Date(0) }
  const { revision } = await node.store.transaction({ put })
  // The sweeper removes the former lifetime in a revision of its own, which changes the head of an export.
  const signal = AbortSignal.timeout(HANGS_MS)
  for (let head = revision; head === revision; ) head = (await node.store.list('', { signal })).revision
  const [now, before] = [await all(node.store.export()), await all(old.store.export())]
  t.is(now.join(''), before.join(''))
  t.regex(now.join(''), /^\{"key":"plain","value":1\}$/m)
})
