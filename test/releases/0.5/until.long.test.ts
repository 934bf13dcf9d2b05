/** `until` beside nodes of release 0.5, which cannot confirm for a group. */

import test from 'ava'
import { today } from '../../support/release.ts'
import { Scene } from './group-scene.ts'
import { withRelease } from './release.ts'

const MAIL = { until: { group: 'mail' } }

test.serial(
  "G16: publish() with until: { group } rejects if all replicas or the client's node run 0.5",
  withRelease,
  async (t, release) => {
    const scene = await Scene.create(t, [today, release])
    const [shop, oldShop] = scene.shops
    await scene.ledBy(await scene.member(release, 'old'), { workers: 1 })
    await t.throwsAsync(shop.publish('orders/1', 'no holder', MAIL), {
      code: 'NO_PROVIDER',
      message: /held only by nodes of 0\.5, which cannot confirm it; upgrade old; nothing was published/,
    })
    await scene.keeper(today, 'keeper')
    await scene.ledBy({ name: 'old' }, { keepers: 1 })
    const client = await scene.client(today, oldShop)
    const error = await t.throwsAsync(client.publish('orders/1', 'old node', MAIL), {
      code: 'UNKNOWN_VERB',
      message: /"shop-1" runs a release without a group in "until"; upgrade it/,
    })
    t.true(error.safeToRetry)
    t.like(await shop.publish('orders/1', scene.published++, MAIL), { seq: 1, ok: true, acked: ['keeper'] })
    await scene.assertEachOnce()
    t.is(scene.runs.length, 1)
  },
)
