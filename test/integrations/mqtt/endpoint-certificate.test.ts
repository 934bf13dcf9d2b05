/** An endpoint follows the files of its certificate. */

import { copyFileSync, readFileSync } from 'node:fs'
import test from 'ava'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { certificateIn } from '../../support/mosquitto.ts'
import { device, oneEndpoint } from './endpoint-scene.ts'

test('a renewed certificate is used without a restart, and half of a renewal changes nothing', async (t) => {
  const folder = temporaryFolder(t)
  const [{ cert, key }, renewed] = [certificateIn(folder), certificateIn(folder, 'renewed')]
  const [former, next] = [{ ca: readFileSync(cert) }, { ca: readFileSync(renewed.cert) }]
  const listen = ['mqtts://127.0.0.1:0', 'wss://127.0.0.1:0']
  const alpha = await oneEndpoint(t, { listen, tls: { cert, key } })
  copyFileSync(renewed.cert, cert)
  await alpha.reason(/former ones stay: tls.key: this is not the key/)
  const { client } = await device(t, alpha, former)
  copyFileSync(renewed.key, key)
  // No event tells of the renewal, so only a handshake shows it.
  const dueAt = performance.now() + HANGS_MS
  while (!(await device(t, alpha, next).catch(() => false)) && performance.now() < dueAt);
  for (const url of alpha.urls) await t.notThrowsAsync(device(t, { urls: [url] }, next))
  await t.notThrowsAsync(client.publishAsync('still', 'here', { qos: 1 }))
})
