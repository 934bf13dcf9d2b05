/** The one class that counts what is held. */

import test from 'ava'
import { Quota } from '../../src/base/quota.ts'

const LIMITS = { maxItems: 3, maxBytes: 100, largeFromBytes: 50, maxLargeBytes: 200 }

test('Quota has separate byte limits for small and large items, and one shared item limit', (t) => {
  const quota = new Quota(LIMITS)
  quota.add(40)
  quota.add(150)
  t.is(quota.bytes, 190)
  t.deepEqual([quota.hasCapacity(49), quota.hasCapacity(50), quota.hasCapacity(51)], [true, true, false])
  quota.add(40)
  t.false(quota.hasCapacity(1), 'three items are the most')
  quota.remove(150)
  t.true(quota.hasCapacity(20))
  t.false(quota.hasCapacity(21))
  t.true(quota.hasCapacity(200))
})

test('Quota.fullnessFor reports the small or the large byte limit, depending on the item size', (t) => {
  const quota = new Quota(LIMITS)
  quota.add(40)
  quota.add(150)
  t.deepEqual(quota.fullnessFor(1), { items: 2, maxItems: 3, bytes: 40, maxBytes: 100 })
  t.deepEqual(quota.fullnessFor(60), { items: 2, maxItems: 3, bytes: 150, maxBytes: 200 })
})

test('Quota.remove throws if more is removed than was added', (t) => {
  t.throws(() => new Quota(LIMITS).remove(1))
})
