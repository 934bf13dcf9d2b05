/** A program may fill its Buffer again as soon as it has made a call. */

import test from 'ava'
import { simulate } from '../../src/sim/index.ts'

for (const size of [100, 20_000, 600_000]) {
  test(`overwriting a Buffer of ${size} bytes right after call(), send() or broadcast() does not change what arrives`, async (t) => {
    await using sim = await simulate({ nodes: ['alpha', 'bravo'], seed: 1 })
    const alpha = sim.node('alpha')
    const client = await sim.client('bravo')
    const arrived = []
    sim.node('bravo').handle('keep', (bytes) => void arrived.push([...new Set(bytes)]))
    await sim.run(1000)
    const ways = [
      (body) => alpha.call('keep', body, { to: 'bravo' }),
      (body) => alpha.call('keep', body),
      (body) => alpha.send('keep', body, { to: 'bravo' }),
      (body) => alpha.broadcast('keep', body),
      (body) => client.call('keep', body),
      (body) => client.send('keep', body, { to: 'bravo' }),
    ]
    const buffer = Buffer.alloc(size)
    for (const [index, way] of ways.entries()) {
      const done = way(buffer.fill(index))
      buffer.fill(255)
      await sim.settle(done)
      await sim.run(10)
    }
    t.deepEqual(
      arrived,
      ways.map((_, index) => [index]),
    )
  })
}
