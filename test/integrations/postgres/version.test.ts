/** A server that is too old for the SQL of the engine. It is a mock that only accepts the login. */

import { once } from 'node:events'
import { createServer } from 'node:net'
import test from 'ava'
import { postgresStore } from '../../../src/integrations/postgres/store.ts'

function message(kind, text) {
  return Buffer.concat([Buffer.from(kind), Buffer.of(0, 0, 0, 4 + text.length), Buffer.from(text)])
}

test('a server older than PostgreSQL 9.6 gives STORE_FAILED, which names its version', async (t) => {
  const login = [message('R', '\0\0\0\0'), message('S', 'server_version\u00009.5.4\0'), message('Z', 'I')]
  const server = createServer((socket) => {
    socket.on('error', () => {}).once('data', () => socket.write(Buffer.concat(login)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const engine = postgresStore({ url: `postgres://shop@127.0.0.1:${server.address().port}/shop` }).connect(
    'a',
  )
  t.teardown(() => engine.close().then(() => server.close()))
  await t.throwsAsync(engine.read({ from: 'a', limit: 1 }, 30_000), {
    code: 'STORE_FAILED',
    message: /\/shop has version 9\.5\.4; upgrade it to 9\.6 or later$/,
  })
})
