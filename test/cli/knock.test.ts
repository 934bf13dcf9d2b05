/** What a knock finds at real ports. */

import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import test from 'ava'
import { probeTcp } from '../../src/cli/shared/tcp-probe.ts'
import { freePorts, local } from '../support/mesh.ts'

for (const [expected, serve] of [
  ['greets', (socket: Socket) => socket.write('hello')],
  ['mute', () => {}],
  ['nothing', (socket: Socket) => socket.end()],
] as const) {
  test(`probeTcp returns "${expected}" for the matching behavior of a server that accepts connections`, async (t) => {
    const server = createServer((socket) => serve(socket.on('error', () => {}))).listen(0, '127.0.0.1')
    t.teardown(() => server.close())
    await once(server, 'listening')
    t.is(await probeTcp(local((server.address() as AddressInfo).port)), expected)
  })
}

test('probeTcp returns "refused" for a closed port and "nothing" for an invalid address', async (t) => {
  const [closed] = await freePorts(1)
  t.is(await probeTcp(local(closed)), 'refused')
  t.is(await probeTcp('no address'), 'nothing')
})
