/** IPv6 zones, which libzmq and node:net write differently. */

import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import test from 'ava'
import { addressOf } from '../../src/transport/connections/probe.ts'

test('addressOf replaces a numeric IPv6 zone with its interface name, except on Windows', (t) => {
  os.networkInterfaces = () => ({ lo: [{ scopeid: 0 }], eth1: [{}, { scopeid: 40 }] })
  syncBuiltinESMExports()
  t.deepEqual(
    ['40', '41', 'eth40'].map((zone) => addressOf(`tcp://[fe80::5%${zone}]:7001`).host),
    [process.platform === 'win32' ? 'fe80::5%40' : 'fe80::5%eth1', 'fe80::5%41', 'fe80::5%eth40'],
  )
})
