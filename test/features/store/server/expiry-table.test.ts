/** When the lifetime of a key ends on a serving member. */

import test from 'ava'
import { ExpiryTable } from '../../../../src/features/store/server/expiry-table.ts'
import { Expiry, writeOf } from '../../../../src/features/store/server/records.ts'

test('P14: ExpiryTable does not shorten a ttl if time passes between reading the monotonic and the wall clock', (t) => {
  const clock = {
    now: 1000,
    get wallNow() {
      clock.now += 10
      return clock.now
    },
  }
  const table = new ExpiryTable(clock, 5, clock.now)
  table.add({ ...writeOf('x/key', Expiry, { ttl: 300, expiresAt: 1300 }), revision: 1 })
  t.is(table.get('key').endsAt, 1300)
})
