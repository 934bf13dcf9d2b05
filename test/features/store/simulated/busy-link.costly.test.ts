/** R21: lock renewals pass the messages that wait for a thin link, and nothing else does. */

import test from 'ava'
import { STORE_READ_VERB, STORE_WRITE_VERB } from '../../../../src/core/wire/built-in-verbs.ts'
import { packRequest } from '../../../../src/features/store/protocol/wire.ts'
import { holder, scene, times } from './scene.ts'

const VALUE = Buffer.alloc(200_000)
/** What a socket holds. Nothing passes that. */
const SOCKET_BYTES = 128 * 1024
const LONG = { to: 'a', deadline: 120_000 }

/** Each load has 6.4 MB, in the direction `from`. */
const LOADS = {
  replies: { from: 'a', start: (party) => times(32, () => party.call('fetch', 0, LONG)) },
  sends: {
    to: 'a',
    start: (party) => times(32, () => party.send('save', VALUE, { to: 'a', timeout: 120_000 })),
  },
}

async function busy(t, isClient: boolean, bytesPerSecond: number, direction: object) {
  const { sim } = await scene(t, { nodes: ['a', 'b'], store: ['a'], queueBytes: SOCKET_BYTES })
  sim.node('a').handle('fetch', () => VALUE)
  sim.node('a').handle('save', () => {})
  const party = isClient ? await sim.client('a') : sim.node('b')
  sim.setFaults({ bytesPerSecond }, direction)
  const held = holder(sim, party.store, 'lock', { ttl: 5000 })
  await sim.runUntil(() => held.lock !== undefined)
  return { sim, party, held }
}

for (const isClient of [false, true])
  for (const megabits of [10, 2]) {
    const where = `${isClient ? 'a client' : 'a member'} at ${megabits} Mbit/s`
    for (const [name, { start, ...direction }] of Object.entries(LOADS))
      test(`R21: ${where} keeps its lock while large ${name} saturate the link`, async (t) => {
        const { sim, party, held } = await busy(t, isClient, megabits * 125_000, direction)
        await sim.settle(Promise.all(start(party)), 120_000)
        t.is(held.until, undefined)
      })

    test(`R21: ${where} keeps its lock while large published messages saturate the link`, async (t) => {
      const { sim, party, held } = await busy(t, isClient, megabits * 125_000, { from: 'a' })
      const got = []
      await sim.settle(Promise.all(times(32, (n) => party.subscribe(`t/${n}`, () => got.push(n)))))
      for (let n = 0; n < 32; n += 1) void sim.node('a').publish(`t/${n}`, VALUE)
      await sim.runUntil(() => got.length === 32, 120_000)
      t.is(held.until, undefined)
    })
  }

test('R21: the header zmqnet.urgent prioritizes the reply to a lock renewal, but not to a read', async (t) => {
  const { sim, party } = await busy(t, true, 1_250_000, { from: 'a' })
  let count = 0
  for (const reply of LOADS.replies.start(party)) void reply.then(() => (count += 1))
  await sim.run(1000)
  const options = { deadline: 60_000, headers: { 'zmqnet.urgent': '' } }
  const ask = (verb, body) => party.call(verb, body, options).then(() => count)
  const renewal = ask(
    STORE_WRITE_VERB,
    packRequest('renew', { fence: { name: 'other', revision: 1, store: 'other' } }),
  )
  const read = ask(STORE_READ_VERB, packRequest('get', { key: 'key' }))
  const [beforeRenewal, beforeRead] = await sim.settle(Promise.all([renewal, read]))
  t.true(beforeRenewal + 5 < beforeRead, `${beforeRenewal} and ${beforeRead} replies came before`)
})
