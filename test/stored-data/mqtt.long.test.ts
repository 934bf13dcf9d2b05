/** MQTT users files and retained MQTT messages of earlier commits open whole. */

import test from 'ava'
import { connectAsync } from 'mqtt'
import { temporaryFolder } from '../support/mesh.ts'
import { mqttOf, today } from '../support/release.ts'
import { connectDevice, start } from '../support/release-nodes.ts'
import { copyFixture } from './fixtures.ts'
import { testWriters } from './writers.ts'

const PASSWORDS = { lamp: 'sécret', panel: 'other', door: 'größer 1' }

test('the passwords and permissions of an MQTT users file in format 1 still work', async (t) => {
  const users = copyFixture('mqtt-users-1.txt', temporaryFolder(t))
  // Today's must also keep the earlier users when it writes the file.
  await mqttOf(today).addMqttUser(users, { name: 'later', password: 'secret' })
  const node = await start(t, today, {})
  const { urls } = await mqttOf(today).serveMqtt(node, { port: 0, users })
  const logIn = (password) => connectAsync(urls[0], { username: 'lamp', password, reconnectPeriod: 0 })
  await t.throwsAsync(logIn('wrong'), { message: /refused/ })
  const device = await logIn('größer 1')
  t.teardown(() => device.end(true))
  t.like(await device.subscribeAsync('hall/lamp'), [{ qos: 0 }])
  await t.throwsAsync(device.subscribeAsync('cellar/lamp'))
  await device.publishAsync('status/lamp', 'online', { qos: 1, retain: true })
  t.is(await node.retained('status/lamp', { as: 'text' }), 'online')
  await device.publishAsync('status/door', 'open', { qos: 1, retain: true })
  t.is(await node.retained('status/door'), undefined)
})

test('the passwords and %c and %u placeholders of an MQTT users file in format 2 still work', async (t) => {
  const users = copyFixture('mqtt-users-2.txt', temporaryFolder(t))
  // Today's must also keep the version when it writes the file.
  await mqttOf(today).addMqttUser(users, { name: 'later', password: 'secret' })
  const node = await start(t, today, {})
  const endpoint = await mqttOf(today).serveMqtt(node, { port: 0, users })
  for (const [username, password] of Object.entries(PASSWORDS)) {
    const clientId = `${username}-1`
    await t.throwsAsync(connectDevice(t, endpoint, { username, password: 'wrong' }), { message: /refused/ })
    const { client } = await connectDevice(t, endpoint, { username, password, clientId })
    t.like(await client.subscribeAsync(`inbox/${username}`), [{ qos: 0 }])
    await t.throwsAsync(client.subscribeAsync('inbox/later'))
    for (const id of [clientId, 'other'])
      await client.publishAsync(`status/${id}`, 'on', { qos: 1, retain: true })
    t.is(await node.retained(`status/${clientId}`, { as: 'text' }), 'on')
    t.is(await node.retained('status/other'), undefined)
  }
})

testWriters(
  'MQTT properties',
  'a persisted retained message of 4 MiB keeps its MQTT 5 properties',
  async (t, release) => {
    const stateDir = temporaryFolder(t)
    const hubOf = async (version) => {
      const node = await start(t, version, { stateDir })
      const endpoint = await mqttOf(version).serveMqtt(node, { port: 0, persist: true })
      return { node, ...(await connectDevice(t, endpoint, { protocolVersion: 5 })) }
    }
    const picture = Buffer.alloc(2 ** 22 - 1000, 7)
    const kept = { contentType: 'image/png', correlationData: Buffer.from([0, 255]), responseTopic: 'seen' }
    const properties = { ...kept, userProperties: { room: 'hall' }, messageExpiryInterval: 600 }
    const old = await hubOf(release)
    await old.client.publishAsync('camera', picture, { qos: 1, retain: true, properties })
    await old.node.close()
    const { client, upTo } = await hubOf(today)
    await client.subscribeAsync('camera', { qos: 1 })
    const [packet] = await upTo(1)
    t.true(picture.equals(packet.payload))
    t.like(packet, { retain: true, qos: 1, properties: { ...kept, userProperties: { room: 'hall' } } })
    t.true(packet.properties.messageExpiryInterval <= 600)
  },
)
