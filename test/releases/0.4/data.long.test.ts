/** What release 0.4 wrote opens whole. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { temporaryFolder } from '../../support/mesh.ts'
import { mqttOf, Project, today } from '../../support/release.ts'
import { start, testData } from '../shared/data.ts'
import { connectDevice } from './device.ts'
import { IMPORT_USERS, MOSQUITTO_FILES, RELEASE, recorded, withRelease } from './release.ts'

const PASSWORDS = { lamp: 'sécret', panel: 'other', door: 'größer 1' }

testData(RELEASE)

test(
  'the passwords and %c and %u placeholders of an MQTT users file in format 2 still work',
  withRelease,
  async (t, release) => {
    const project = new Project(t)
    const users = join(project.folder, 'users.json')
    const text = await recorded('mqtt-users-2.txt', async () => {
      for (const [name, content] of Object.entries(MOSQUITTO_FILES)) project.write(name, content)
      await project.start([release.command, ...IMPORT_USERS.split(' ')]).ended()
      const rights = { publish: ['status/%c'], subscribe: ['inbox/%u'] }
      await mqttOf(release).addMqttUser(users, { name: 'door', password: PASSWORDS.door, ...rights })
      return readFileSync(users, 'utf8')
    })
    t.like(JSON.parse(text), { version: 2 })
    project.write('users.json', text)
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
  },
)

test(
  'a 4 MiB retained message persisted by 0.4 keeps its MQTT 5 properties after an upgrade',
  withRelease,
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
