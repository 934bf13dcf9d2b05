/** J13: a member that is out of the mesh takes no message from a device or a broker. */

import { once } from 'node:events'
import test from 'ava'
import { connectAsync } from 'mqtt'
import { bridgeMqtt, serveMqtt } from '../../../src/integrations/mqtt/server.ts'
import { hostOf } from '../../../src/node/host.ts'
import { HANGS_MS, until, within } from '../../support/mesh.ts'
import { Mosquitto } from '../../support/mosquitto.ts'
import { brokerTest, deviceAt, has, heardBy, lone, reportsOf } from './bridge/scene.ts'

/** test/sim/stand-down.costly.test.ts shows when a member is locked out. */
const lockOut = (node, value) =>
  Object.defineProperty(hostOf(node), 'lockedOut', { value, configurable: true })

test('J13: a node with an expired invitation sends devices no acks, disconnects them and refuses new ones', async (t) => {
  const node = await lone(t)
  const [url] = (await serveMqtt(node, { port: 0 })).urls
  const connect = () => connectAsync(url, { reconnectPeriod: 0 })
  const devices = await Promise.all([connect(), connect(), connect()])
  const packets = []
  for (const device of devices) device.on('packetreceive', ({ cmd }) => packets.push(cmd))
  t.teardown(() => devices.map((device) => device.end(true)))
  lockOut(node, 'it has expired')
  for (const qos of [1, 2]) devices[qos].publish('meter', '1', { qos })
  await within(HANGS_MS, Promise.allSettled(devices.map((device) => once(device, 'close'))), 'all are closed')
  t.deepEqual(packets, [])
  await t.throwsAsync(connect, { message: /Server unavailable/ })
  lockOut(node, undefined)
  await (await connect()).endAsync()
})

brokerTest(
  "J13: while its node's invitation is expired, a bridge leaves messages at the broker",
  async (t) => {
    const [broker, node] = await Promise.all([Mosquitto.start(t), lone(t)])
    await bridgeMqtt(node, broker.url, { topics: '#' })
    const [heard, device, reports] = [await heardBy(node), await deviceAt(t, broker), reportsOf(node)]
    lockOut(node, 'it has expired')
    await device.say('meter', '1')
    await until(() => reports.includes('it has expired'), 'the bridge waits')
    t.deepEqual(heard, [])
    lockOut(node, undefined)
    await has(heard, 'meter 1')
  },
)
