/** The recent changes that a serving member keeps. */

import test from 'ava'
import fc from 'fast-check'
import { ChangeFeed } from '../../../../src/features/store/server/feed.ts'

test('ChangeFeed copies a small value instead of retaining the large buffer that it is a slice of', async (t) => {
  const feed = new ChangeFeed({ after: () => () => {}, wallNow: 0 }, undefined, 0)
  feed.add([{ revision: 1, writes: [{ key: 'k/a', value: Buffer.alloc(8192, 7).subarray(0, 3) }] }])
  const { revisions } = await feed.changes({ prefix: '', after: 0, waitMs: 0 }, undefined)
  t.deepEqual([...new Uint8Array(revisions[0].writes[0].value.buffer)], [7, 7, 7])
})

const CLOCK = { after: () => () => {}, wallNow: 0 }
const name = fc.string({ unit: fc.constantFrom('a', 'b', '/'), maxLength: 3 })
const poll = fc.record({ prefix: name, keys: fc.option(fc.array(name), { nil: undefined }), at: fc.nat(5) })
const batches = fc.array(fc.array(fc.uniqueArray(name, { maxLength: 3 }), { minLength: 1, maxLength: 4 }), {
  minLength: 6,
  maxLength: 6,
})

test('P6: ChangeFeed answers each long poll with the same changes as a naive filter, and just as early', async (t) => {
  const property = fc.asyncProperty(fc.array(poll), batches, async (polls, all) => {
    const feed = new ChangeFeed(CLOCK, undefined, 0)
    const [answers, expected, open] = [[], [], new Set()]
    for (const [at, batch] of all.entries()) {
      for (const [index, { prefix, keys }] of polls.entries()) {
        if (polls[index].at !== at) continue
        open.add(index)
        void feed
          .changes({ prefix, keys, after: feed.revision, waitMs: 1 })
          .then(({ revision, revisions }) => {
            answers[index] = [
              revision,
              revisions.map((each) => [each.revision, each.writes.map(({ key }) => key)]),
            ]
          })
      }
      const revisions = batch.map((keys, index) => [feed.revision + 1 + index, keys])
      feed.add(
        revisions.map(([revision, keys]) => ({ revision, writes: keys.map((key) => ({ key: `k/${key}` })) })),
      )
      for (const index of open) {
        const { prefix, keys } = polls[index]
        const isWanted = (key) => key.startsWith(prefix) && (keys?.includes(key) ?? true)
        const found = revisions
          .map(([revision, own]) => [revision, own.filter(isWanted)])
          .filter(([, own]) => own.length > 0)
        if (found.length > 0 && open.delete(index)) expected[index] = [feed.revision, found]
      }
      await undefined
      t.deepEqual(answers, expected)
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 200 })
})

test('P6: the cost of a write in ChangeFeed does not grow with the number of unrelated long polls', async (t) => {
  const readsOfKey = async (idleCount) => {
    const feed = new ChangeFeed(CLOCK, undefined, 0)
    for (let index = 0; index < idleCount; index++)
      void feed.changes({ prefix: `idle/${1000 + index}`, after: 0, waitMs: 1 })
    let reads = 0
    const counted =
      (method) =>
      (...args) => {
        reads += 1
        return 'k/busy/key'[method](...args)
      }
    const key = { length: 10, startsWith: counted('startsWith'), slice: counted('slice') }
    feed.add([{ revision: 1, writes: [{ key }] }])
    return reads
  }
  t.is(await readsOfKey(4000), await readsOfKey(1))
})
