/** How a direct connection ends. */

import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import test from 'ava'
import { DirectConnection } from '../../../src/transport/direct/direct-connection.ts'
import { DirectIo } from '../../../src/transport/direct/pending-io.ts'

test('DirectConnection.close(0) resets the TCP connection, so the peer gets ECONNRESET', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const socket = connect(server.address().port, '127.0.0.1')
  const [[peer]] = await Promise.all([once(server, 'connection'), once(socket, 'connect')])
  const connection = new DirectConnection(socket, { mechanism: { name: 'NULL' } }, new DirectIo(), {
    room() {},
  })
  connection.send([new Uint8Array(100_000)])
  for (let bytes = 0; bytes < 100_000; bytes = peer.bytesRead) await once(peer, 'data')
  connection.close(0)
  t.like(await once(peer, 'end').catch((error) => error), { code: 'ECONNRESET' })
})
