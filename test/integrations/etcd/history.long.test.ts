/**
 * The etcd engine beside other stores, compactions, large ranges and the limits of etcd.
 */

import test from 'ava'
import { followed } from '../../features/store/engine-suite.ts'
import { EtcdCluster, hasEtcd } from '../../support/etcd.ts'
import { engineFor, etcdTest, get, MS, put } from './scene.ts'

let cluster: EtcdCluster

test.before(async () => {
  if (hasEtcd) cluster = await EtcdCluster.open({ size: 1, electionMs: 100 })
})
test.after.always(() => cluster?.close())

const fresh = (t, prefix?) => engineFor(t, { hosts: cluster.hosts, prefix })
const commit = (engine, writes) => engine.commit({ conditions: [], writes }, MS)
const compact = (revision) => cluster.control('compact', '--physical', `${revision}`)

/** All pages of a prefix. */
async function pagesOf(engine, prefix, limit) {
  const pages = [await engine.read({ from: prefix, prefix, limit }, MS)]
  while (pages.at(-1).more)
    pages.push(await engine.read({ from: `${pages.at(-1).entries.at(-1).key}\0`, prefix, limit }, MS))
  return pages
}

etcdTest(
  "stores with other prefixes in the same etcd do not affect a store's revision or keys",
  async (t) => {
    const engine = fresh(t, 'shop/')
    const { revision } = await put(engine, 'a')
    for (const prefix of ['shop', 'shop/east/', 'shop2/']) await put(fresh(t, prefix), 'b')
    t.like(await engine.read({ from: '', prefix: '', limit: 9 }, MS), { revision, entries: { length: 1 } })
    const last = await put(engine, 'c')
    t.deepEqual(await followed(engine, revision, last.revision), [[last.revision, { c: 'v' }]])
  },
)

etcdTest(
  'follow() yields "gone" after a compaction only if it removed unread changes of this store',
  async (t) => {
    const [engine, other] = [fresh(t), fresh(t)]
    const first = await put(engine, 'a')
    await put(other, 'b')
    await compact((await put(other, 'b')).revision)
    const { revision } = await commit(engine, [{ key: 'a' }])
    t.deepEqual(await followed(engine, first.revision, revision), [[revision, { a: undefined }]])
    t.is(await followed(engine, 0, revision), 'gone')
    // This takes the deletion, although etcd still lets a watch start at its revision.
    await compact(revision)
    t.is(await followed(engine, first.revision, revision), 'gone')
  },
)

etcdTest('follow() yields "gone" when the store\'s keys are deleted directly in etcd', async (t) => {
  const engine = fresh(t, 'deleted/')
  const { revision } = await put(engine, 'a')
  const follower = engine.follow(0, new AbortController().signal)
  await follower.next()
  await cluster.control('del', '--prefix', 'deleted/')
  t.is((await follower.next()).value, 'gone')
  t.is(await followed(engine, revision, revision), 'gone')
})

etcdTest(
  'with large values after small ones, read() bounds its pages and follow() yields whole revisions',
  async (t) => {
    const engine = fresh(t)
    const entry = (key, bytes) => ({ key, value: Buffer.alloc(bytes, 1) })
    const commits = [Array.from({ length: 100 }, (_, index) => entry(`a${100 + index}`, 1))]
    for (let index = 10; index < 22; index++)
      commits.push([...'abcd'].map((end) => entry(`b${index}${end}`, 2 ** 18)))
    for (const writes of commits) await commit(engine, writes)
    const pages = await pagesOf(engine, '', 1000)
    t.deepEqual(
      pages.map(({ entries }) => entries.length),
      [116, 16, 16],
    )
    const sizes = []
    for await (const revisions of engine.follow(0, new AbortController().signal))
      if (sizes.push(...revisions.map(({ writes }) => writes.length)) >= commits.length) break
    t.deepEqual(
      sizes,
      commits.map((writes) => writes.length),
    )
  },
)

etcdTest('paging through a range of thousands of keys returns each key once, in order', async (t) => {
  const engine = fresh(t)
  const stems = ['k/', 'k/ä', 'k/a/very/long/stem/', 'k/😀', 'l/']
  const keys = Array.from({ length: 10_000 }, (_, index) => `${stems[index % 5]}${index * 7919}`)
  const batches = Array.from({ length: 100 }, (_, index) => keys.slice(index * 100, index * 100 + 100))
  const value = Buffer.of(1)
  await Promise.all(
    batches.map((batch) =>
      commit(
        engine,
        batch.map((key) => ({ key, value })),
      ),
    ),
  )
  const wanted = keys.filter((key) => key.startsWith('k/')).sort()
  for (const limit of [250, 3000]) {
    const pages = await pagesOf(engine, 'k/', limit)
    t.is(pages.flatMap(({ entries }) => entries.map(({ key }) => key)).join(), wanted.join())
    t.is(pages.length, Math.ceil(wanted.length / limit))
  }
})

etcdTest(
  "exceeding etcd's quota or --max-txn-ops gives STORE_FAILED with a remedy, and reads still work",
  async (t) => {
    const flags = ['--quota-backend-bytes=500000', '--max-txn-ops=4']
    const full = await EtcdCluster.start(t, { size: 1, electionMs: 100, flags })
    const engine = engineFor(t, { hosts: full.hosts })
    const many = [...'abcd'].map((key) => ({ key }))
    const refusal = await t.throwsAsync(commit(engine, many), {
      code: 'STORE_FAILED',
      message: /--max-txn-ops/,
    })
    t.is(refusal.outcome, 'rejected')
    let last: { revision: number }
    const fill = async () => {
      for (;;) last = await put(engine, 'a', { value: 'v'.repeat(20_000) })
    }
    const error = await t.throwsAsync(fill, { code: 'STORE_FAILED', message: /etcd is full.*alarm disarm/ })
    t.is(error.outcome, 'unknown')
    const page = await get(engine, 'a')
    t.true(page.revision >= last.revision && page.entries[0].revision === page.revision)
    t.deepEqual(await pagesOf(engine, '', 9), [page])
  },
)
