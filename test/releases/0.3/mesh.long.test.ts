/** Nodes and clients of release 0.3 and of today in one mesh, and what a node of 0.3 does in its own way. */

import test from 'ava'
import { within } from '../../support/mesh.ts'
import { today } from '../../support/release.ts'
import { all, finishesMessages, mixedMesh, PARTS, testMesh } from '../shared/mesh.ts'
import { RELEASE, skipsWithoutAedes, withRelease } from './release.ts'

testMesh(RELEASE, { skipsMqtt: skipsWithoutAedes })

test.serial(
  'at a 0.3 node, client.close() first handles the messages that have already arrived',
  withRelease,
  async (t, release) => {
    const { there, client } = await mixedMesh(t, { versions: [today, release] })
    t.is((await client.send('there.echo', 1, { to: 'there' })).peer, 'there')
    const refused = client.send('here.echo', 1, { to: 'here' })
    await t.throwsAsync(refused, { message: /"there" runs a release without passing on messages of clients/ })
    await finishesMessages(t, client, there)
  },
)

test.serial(
  'a 0.3 publisher is not blocked by a subscription whose iterator is never read',
  withRelease,
  async (t, release) => {
    const { here, there } = await mixedMesh(t, { versions: [today, release] })
    const messages = await here.subscribe('pictures')
    const burst = async () => {
      for (const part of PARTS) await there.publish('pictures', part)
    }
    // After 10 s, it would go on in any case.
    await within(9000, burst(), 'the burst')
    t.is((await all(messages, PARTS.length)).at(-1).seq, PARTS.length)
  },
)
