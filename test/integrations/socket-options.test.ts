/** Ports, TLS files and filters mean the same in each integration. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { etcdStore } from '../../src/integrations/etcd/store.ts'
import { listenHttp } from '../../src/integrations/http/listen.ts'
import { settingsOf as bridgeSettings } from '../../src/integrations/mqtt/bridge/options.ts'
import { settingsOf as endpointSettings } from '../../src/integrations/mqtt/options.ts'
import { temporaryFolder } from '../support/mesh.ts'
import { certificateIn } from '../support/mosquitto.ts'
import { skipsWithout } from '../support/skip.ts'

const READERS = [
  ['CONFIG', (tls) => endpointSettings({ tls })],
  ['INVALID_ARGUMENT', (tls) => bridgeSettings('mqtts://broker', { topics: '#', tls })],
  ['CONFIG', (tls) => etcdStore({ hosts: 'one', tls })],
]

test('HTTP and MQTT accept a port as a numeric string, and throw CONFIG for an invalid port', async (t) => {
  t.is(endpointSettings({ port: '1884' }).addresses[0].port, 1884)
  const server = await listenHttp({ port: '0' })
  t.true(server.address().port > 0)
  server.close()
  for (const port of ['', ' ', 'http', '65536', -1, 1.5, true, [80]]) {
    const expected = { code: 'CONFIG', message: /from 0 to 65535/ }
    t.throws(() => endpointSettings({ port }), expected)
    await t.throwsAsync(listenHttp({ port }), expected)
  }
})

test('serveMqtt, bridgeMqtt and etcdStore accept PEM as a path, string or bytes, and ignore unknown tls keys', (t) => {
  if (skipsWithout(t, 'openssl')) return
  const { ca, cert, key } = certificateIn(temporaryFolder(t))
  const textOf = (path) => readFileSync(path, 'utf8')
  const utf16 = (path) => Buffer.from(`\ufeff${textOf(path)}`, 'utf16le')
  for (const form of [String, textOf, (path) => new Uint8Array(readFileSync(path)), utf16])
    for (const [, read] of READERS)
      t.notThrows(() => read({ ca: form(ca), cert: form(cert), key: form(key), minVersion: 'TLSv1.3' }))
})

test('serveMqtt, bridgeMqtt and etcdStore reject invalid TLS files without showing their contents', (t) => {
  if (skipsWithout(t, 'openssl')) return
  const folder = temporaryFolder(t)
  const [{ cert, key }, other] = [certificateIn(folder), certificateIn(folder, 'other')]
  const keys = [undefined, null, 5, 'sesame', '-----BEGIN sesame', other.key]
  for (const tls of [...keys.map((key) => ({ cert, key })), { cert: key, key }, { cert, key, ca: 'sesame' }])
    for (const [code, read] of READERS) t.notRegex(t.throws(() => read(tls), { code }).message, /sesame/)
})

test('bridgeSettings keeps one of two equivalent filters, and rejects more than 100 filters', (t) => {
  t.deepEqual(bridgeSettings('mqtt://broker', { topics: ['+/#', '#'] }).filters, ['#'])
  const topics = Array.from({ length: 101 }, (_, index) => `t/${index}`)
  t.throws(() => bridgeSettings('mqtt://broker', { topics }), { code: 'INVALID_ARGUMENT' })
})
