/** The order in which the overlapping subscriptions of one node get a message. */

import test from 'ava'
import { withFeatures } from '../../../src/assembly.ts'
import { CountedMesh } from '../../support/counted-mesh.ts'

for (const count of [2, 20])
  test(`filters subscribed at once beside ${count} existing subscriptions get a message widest filter first`, async (t) => {
    const mesh = new CountedMesh()
    const [office, shop] = (await mesh.start('office', 'shop')).map((node) => withFeatures(node))
    const publish = () => mesh.run(office.publish('price/tea', 1, { until: 'all' }))
    for (let index = 0; index < count; index += 1) await mesh.run(shop.subscribe('price/tea', () => {}))
    await publish()
    const order = []
    const filters = ['price/tea', 'price/#', '#']
    await mesh.run(
      Promise.all(filters.map((filter) => shop.subscribe(filter, () => void order.push(filter)))),
    )
    await publish()
    t.deepEqual(order, filters.toReversed())
  })
