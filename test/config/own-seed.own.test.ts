/** A node without `insecure` whose seed is an IP address of this machine's interfaces. */

import { syncBuiltinESMExports } from 'node:module'
import os from 'node:os'
import test from 'ava'
import { resolveNodeSettings } from '../../src/config/config.ts'

os.networkInterfaces = () => ({ eth0: [{ address: '192.0.2.7' }, { address: '2001:db8::7' }] })
syncBuiltinESMExports()

test('a seed at an IP address of this machine is accepted, and the node listens only on loopback', (t) => {
  for (const seed of ['192.0.2.7:7001', '[2001:db8:0::7]:7001'])
    t.like(resolveNodeSettings({ seeds: [seed] }, {}), { bind: 'tcp://127.0.0.1:3264-4287', isOpen: false })
})

test('a seed on another machine is still refused, also beside one on this machine', (t) => {
  t.throws(() => resolveNodeSettings({ seeds: ['192.0.2.7:7001', '192.0.2.8:7001'] }, {}), {
    message: /192\.0\.2\.8:7001 is on another machine/,
  })
})

test('bind with an IP address of this machine still needs insecure', (t) => {
  t.throws(() => resolveNodeSettings({ bind: '192.0.2.7:7001' }, {}), { code: 'CONFIG', message: /insecure/ })
})
