/** A node and a later version, because users update a mesh node by node. test/releases has earlier ones. */

import test from 'ava'
import { local, startNode } from '../support/mesh.ts'
import { framesOf, hello, RawDealer, request } from '../support/raw-socket.ts'

test('B7, B16, B22: a node serves a client of a later version, and ignores unknown fields and message kinds', async (t) => {
  const node = await startNode(t, { name: 'alpha', bind: local(0) })
  node.handle('greet', (_, { from }) => `hello ${from}`)
  const client = new RawDealer(t, node.address)
  const [known = Buffer.alloc(0)] = framesOf(hello({ name: 'later', maxVersion: 2, capabilities: 2 ** 40 }))
  const laterFields = Buffer.from('new')
  const longer = Buffer.concat([known, laterFields])
  // Its length stands behind the two bytes of the frame.
  longer.writeUInt16BE(known.readUInt16BE(2) + laterFields.length, 2)
  await client.send(longer)
  t.is((await client.first('welcome')).version, 1)
  const unknownKind = Buffer.from([0x7a, 1, 0, 2, 0x7e, 0])
  await client.send(unknownKind, Buffer.from('its body'))
  await client.say(request(1, 'greet'))
  t.is((await client.first('reply')).sequence, 1)
})
