/** The ports at which the nodes of one machine look for each other (D4). */

import test from 'ava'
import { describeEndpoints, localPorts } from '../../src/base/endpoint.ts'
import { resolveClientSettings, resolveNodeSettings } from '../../src/config/config.ts'
import { endpointsInRange } from '../../src/transport/os/endpoint.ts'

test('D4: localPorts adds 16 ports derived from the network name, which must stay stable across releases', (t) => {
  t.deepEqual(localPorts('shop').slice(15, 17), [3279, 3941])
  for (const network of ['shop', 'blog', 'a', 'zmqnet']) t.is(new Set(localPorts(network)).size, 32)
  t.true(new Set([...localPorts('shop'), ...localPorts('blog')]).size > 40)
})

test('D4: nodes and clients with only the option network use its localPorts as seeds', (t) => {
  const seeds = localPorts('shop').map((port) => `tcp://127.0.0.1:${port}`)
  t.deepEqual(resolveNodeSettings({ network: 'Shop' }, {}).seeds, seeds)
  t.deepEqual(resolveClientSettings(undefined, { network: 'Shop' }, {}).target.addresses, seeds)
  t.is(describeEndpoints(seeds), '127.0.0.1:3264-3279 and 16 more')
})

test('endpointsInRange expands single ports and a port range in the given order', (t) => {
  t.deepEqual(endpointsInRange('tcp://*:9,7,1-2'), ['tcp://*:9', 'tcp://*:7', 'tcp://*:1', 'tcp://*:2'])
})
