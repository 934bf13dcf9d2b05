/** The ports that a node without an address tries. Nothing listens, so no other program can interfere. */

import test from 'ava'
import { resolveNodeSettings } from '../../src/config/config.ts'
import { isOwnAddress } from '../../src/config/own-addresses.ts'
import { listen } from '../../src/node/member/start.ts'
import { endpointsInRange } from '../../src/transport/os/endpoint.ts'

async function portsTried(addresses, insecure) {
  const peers = addresses.map((address, index) => ({ name: `node-${index}`, address }))
  const settings = resolveNodeSettings({ name: 'worker-*', peers: { peers }, insecure }, {})
  const transport = { listen: (endpoint) => Promise.reject(endpoint) }
  const { cause } = await listen({ settings, driver: { transport }, world: { isOwnAddress } }).catch(
    (error) => error,
  )
  return endpointsInRange(cause).map((endpoint) => Number(endpoint.split(':').at(-1)))
}

for (const insecure of [false, true])
  test(`a node that picks a port on ${insecure ? 'all interfaces' : 'loopback'} skips the ports of local peers in the peers list`, async (t) => {
    const listed = ['localhost:3264', '127.0.0.1:3266', '192.0.2.1:3265', '[::1]:4287', '127.0.0.1:7001']
    const ports = await portsTried(listed, insecure)
    t.deepEqual(ports.slice(0, 2), [3265, 3267])
    t.deepEqual([new Set(ports).size, Math.max(...ports)], [1021, 4286])
  })

test('isOwnAddress recognizes the loopback address in every IPv6 notation', async (t) => {
  for (const host of ['::1', '0:0:0:0:0:0:0:1', '0000::0001', '::ffff:127.0.0.1', '::FFFF:7f00:1'])
    t.true(await isOwnAddress(`[${host}]:7001`), host)
  for (const host of ['2001:db8::1', '::ffff:192.0.2.1', '::2'])
    t.false(await isOwnAddress(`[${host}]:7001`), host)
})
