/**
 * A frame is encoded like a body, which may have only so many values. These are the frames with the most
 * values that the store can make: all keys and values are as short as possible. Batches of puts and
 * imports are no larger than transactions.
 */

import test from 'ava'
import { HEADER_BYTES, MAX_KEYS, MAX_LIST } from '../../../src/features/store/protocol/values.ts'
import { MS, Scene } from './scene.ts'

/** One more than a batch takes. */
const REQUESTS = 1001
const value = Buffer.alloc(HEADER_BYTES)
const many = (length, make) => Array.from({ length }, (_, index) => make(index))
const keyOf = (index) => `k/${index.toString(36)}`

async function countFollowed(engine, last) {
  let count = 0
  for await (const revisions of engine.follow(0, new AbortController().signal)) {
    for (const { writes } of revisions) count += writes.length
    if (revisions.at(-1).revision === last) return count
  }
}

test.serial(
  'a full batch of maximum-size transactions commits, and follow() yields all of its writes',
  async (t) => {
    const scene = new Scene(t)
    const engine = scene.connect()
    // A key with a lifetime has a second record.
    const conditions = many(2 * MAX_KEYS, (index) => ({ key: `c/${index}`, revision: 0 }))
    const writes = many(2 * MAX_KEYS, (index) => ({ key: keyOf(index), value }))
    const results = await Promise.all(many(REQUESTS, () => engine.commit({ conditions, writes }, MS)))
    t.deepEqual(results.at(-1), { ok: true, revision: REQUESTS })
    t.is(await countFollowed(scene.connect(), REQUESTS), REQUESTS * writes.length)
  },
)

test.serial('40 concurrent reads of MAX_LIST entries each return a complete page', async (t) => {
  const engine = new Scene(t).connect()
  const writes = many(MAX_LIST, (index) => ({ key: keyOf(index), value }))
  await engine.commit({ conditions: [], writes }, MS)
  const pages = await Promise.all(many(40, () => engine.read({ from: '', prefix: '', limit: MAX_LIST }, MS)))
  t.deepEqual(new Set(pages.map(({ entries }) => entries.length)), new Set([MAX_LIST]))
})
