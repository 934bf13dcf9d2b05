/**
 * The branches for macOS and Windows. They run on Linux, so they show what we do, not what these systems do.
 */

import type { NetworkInterfaceInfo } from 'node:os'
import test from 'ava'
import { interfacesFrom } from '../../../src/lan/interfaces.ts'
import { onEachInterface } from '../../../src/transport/os/endpoint.ts'
import { canProbe, dialTimeMs } from '../../../src/transport/os/systems.ts'

const COMMON = { netmask: '', mac: '', internal: false, cidr: null }
const INTERFACES: Record<string, NetworkInterfaceInfo[]> = {
  wifi: [
    { ...COMMON, family: 'IPv4', address: '10.0.0.1' },
    { ...COMMON, family: 'IPv6', address: 'fd00::1', scopeid: 0 },
    { ...COMMON, family: 'IPv6', address: 'fe80::1', scopeid: 12 },
  ],
}

test('LAN discovery binds the multicast address only on Linux, and IPv6 zones are numeric only on Windows', (t) => {
  const ways = (platform: NodeJS.Platform): string[] =>
    interfacesFrom('tcp://[::]:1', INTERFACES, platform).map(({ bind, local }) => `${bind} ${local}`)
  t.deepEqual(ways('linux'), ['224.0.0.251 10.0.0.1', 'ff02::fb%wifi ::%wifi'])
  t.deepEqual(ways('darwin'), ['0.0.0.0 10.0.0.1', ':: ::%wifi'])
  t.deepEqual(ways('win32'), ['0.0.0.0 10.0.0.1', ':: ::%12'])
  const dialed = (platform: NodeJS.Platform) =>
    onEachInterface('tcp://[fe80::9]:1', () => INTERFACES, platform)
  t.deepEqual(dialed('darwin'), ['tcp://[fe80::9%wifi]:1'])
  t.deepEqual(dialed('win32'), ['tcp://[fe80::9%12]:1'])
})

test('interfacesFrom returns no IPv6 interfaces or addresses for a node that is bound to 0.0.0.0', (t) => {
  const addresses = (bound: string) => interfacesFrom(bound, INTERFACES).map((way) => way.addresses.join())
  t.deepEqual(addresses('tcp://0.0.0.0:1'), ['10.0.0.1'])
  t.deepEqual(addresses('tcp://[::]:1'), ['10.0.0.1,fd00::1', '10.0.0.1,fd00::1'])
})

test('on Windows, the dial timeout is at least 3 s, and ipc:// endpoints are not probed', (t) => {
  t.deepEqual(
    [dialTimeMs(2000, 'linux'), dialTimeMs(2000, 'win32'), dialTimeMs(9000, 'win32')],
    [2000, 3000, 9000],
  )
  t.false(canProbe('ipc://alpha', 'win32'))
  t.true(canProbe('ipc://alpha', 'darwin'))
  t.true(canProbe('tcp://10.0.0.1:1', 'win32'))
})
