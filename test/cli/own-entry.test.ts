/** Which entry of a peers file is named after this machine. */

import { once } from 'node:events'
import { createServer } from 'node:net'
import test from 'ava'
import { findLocalEntry } from '../../src/cli/serve/own-entry.ts'

const entry = (name, more = {}) => ({ name, address: `ipc://${name}`, ...more })

test('findLocalEntry matches the host name to a peer name, with or without domain, unless a host field matches', async (t) => {
  const of = (hostName, ...peers) => findLocalEntry({ peers }, hostName)
  t.is(await of('Bravo.example', entry('alpha'), entry('bravo')), 'bravo')
  t.is(await of('bravo.b', entry('bravo.a'), entry('bravo.b')), 'bravo.b')
  t.is(await of('bravo', entry('bravo.a'), entry('bravo.b')), undefined)
  t.is(await of('bravo', entry('alpha', { host: 'bravo.example' }), entry('bravo')), undefined)
})

test('findLocalEntry selects an entry only if its address is local and not in use', async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  const at = (host) =>
    findLocalEntry({ peers: [entry('bravo', { address: `tcp://${host}:${port}` })] }, 'bravo')
  t.is(await at('127.0.0.1'), undefined)
  await once(server.close(), 'close')
  t.is(await at('127.0.0.1'), 'bravo')
  t.is(await at('192.0.2.1'), undefined)
})
