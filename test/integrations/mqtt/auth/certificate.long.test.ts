/** An endpoint follows the files of its certificate. */

import { copyFileSync, readFileSync } from 'node:fs'
import test from 'ava'
import { temporaryFolder, until } from '../../../support/mesh.ts'
import { certificateIn } from '../../../support/mosquitto.ts'
import { skipsWithout } from '../../../support/skip.ts'
import { device, oneEndpoint } from '../endpoint-scene.ts'

test('the endpoint reloads a renewed certificate, and keeps the old one while the key does not match', async (t) => {
  if (skipsWithout(t, 'openssl')) return
  const folder = temporaryFolder(t)
  const [{ cert, key }, renewed] = [certificateIn(folder), certificateIn(folder, 'renewed')]
  const [former, next] = [{ ca: readFileSync(cert) }, { ca: readFileSync(renewed.cert) }]
  const listen = ['mqtts://127.0.0.1:0', 'wss://127.0.0.1:0']
  const alpha = await oneEndpoint(t, { listen, tls: { cert, key } })
  const faults: (string | undefined)[] = []
  alpha.node.on('mqtt:certificate', ({ fault }) => faults.push(fault))
  copyFileSync(renewed.cert, cert)
  t.regex(await until(() => faults[0], 'the fault is reported'), /^tls.key: this is not the key/)
  const { client } = await device(t, alpha, former)
  copyFileSync(renewed.key, key)
  await until(() => faults.includes(undefined), 'the renewal is reported')
  t.is(alpha.urls.length, listen.length)
  for (const url of alpha.urls) await t.notThrowsAsync(device(t, { urls: [url] }, next))
  await t.notThrowsAsync(client.publishAsync('still', 'here', { qos: 1 }))
  t.deepEqual(alpha.reasons, [])
  t.regex(alpha.log.lines.join('\n'), /former ones stay: tls.key: .*new connections use them/s)
})
