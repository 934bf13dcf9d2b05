/** The address that a node on all interfaces announces, when its seeds have host names. */

import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import test from 'ava'
import { ownAddresses } from '../../src/config/own-addresses.ts'
import { names } from '../../src/transport/os/name-lookup.ts'

test.serial(
  'ownAddresses resolves the seeds through the shared DNS queue, and cancels pending lookups',
  async (t) => {
    const waiting = new Set<string>()
    const asked: string[] = []
    const { ask } = names
    t.teardown(() => Object.assign(names, { ask }))
    names.ask = (host, answer) => {
      asked.push(host)
      waiting.add(host)
      if (host === 'listed') queueMicrotask(() => answer(['::1', '127.0.0.1']))
      return () => waiting.delete(host)
    }
    const hosts = ['gone1', 'gone2', 'listed']
    const seeds = hosts.map((host) => `tcp://${host}:7000`)
    const own = await ownAddresses('tcp://*:7001', seeds, false)
    t.deepEqual([own, asked, waiting.size], [['tcp://127.0.0.1:7001'], hosts, 0])
  },
)

/** Returns the hosts that a node advertises on the machine "alpha". Without `external`, it cannot list them. */
async function advertisedHosts(t, seeds, external) {
  const [{ ask }, { hostname, networkInterfaces }] = [names, os]
  const restore = () => {
    Object.assign(names, { ask })
    Object.assign(os, { hostname, networkInterfaces })
    syncBuiltinESMExports()
  }
  t.teardown(restore)
  names.ask = (host, answer) => {
    queueMicrotask(() => answer([host === 'debian-alias' ? '127.0.1.1' : '127.0.0.1']))
    return () => {}
  }
  os.hostname = () => 'alpha'
  os.networkInterfaces = () => {
    if (external === undefined) throw new Error('uv_interface_addresses returned Unknown system error 13')
    return { eth0: external.map((address) => ({ address, internal: false })) }
  }
  syncBuiltinESMExports()
  const endpoints = seeds.map((host) => `tcp://${host}:7000`)
  const own = await ownAddresses('tcp://*:7001', endpoints, false)
  return own.map((endpoint) => endpoint.slice('tcp://'.length, -':7001'.length))
}

for (const [title, seeds, external, expected] of [
  [
    'its seed is its own host name, which resolves to loopback',
    ['Alpha.lan'],
    ['192.0.2.1'],
    ['192.0.2.1', 'Alpha.lan'],
  ],
  [
    'its seed is an alias that resolves to 127.0.1.1',
    ['debian-alias'],
    ['192.0.2.1'],
    ['192.0.2.1', 'debian-alias'],
  ],
  ['its seed is its own host name, and it has no external interface', ['alpha'], [], ['alpha']],
  ['its seed is its own host name, and it cannot list its interfaces', ['alpha'], undefined, ['alpha']],
  ['its seed is localhost', ['localhost'], ['192.0.2.1'], ['127.0.0.1']],
  ['its seed is 127.0.0.1', ['127.0.0.1'], ['192.0.2.1'], ['127.0.0.1']],
])
  test.serial(`a node advertises ${expected.join(' and ')} if ${title}`, async (t) => {
    t.deepEqual(await advertisedHosts(t, seeds, external), expected)
  })
