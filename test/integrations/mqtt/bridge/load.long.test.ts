/**
 * A bridge under load: bursts, a broker that hangs, and a task that moves while messages flow (Q7).
 */

import { bridgeMqtt } from '../../../../src/integrations/mqtt/bridge/bridge.ts'
import { HANGS_MS, quiet, startMesh, until } from '../../../support/mesh.ts'
import { Mosquitto } from '../../../support/mosquitto.ts'
import { brokerTest, deviceAt, has, heardBy, lone, reportsOf } from './scene.ts'

const numbered = (topic, length) => Array.from({ length }, (_, index) => `${topic} ${index}`).join()

brokerTest(
  'Q7 a bridge forwards a burst of 50,000 messages completely and in order, in each direction',
  async (t) => {
    const [broker, { alpha, bravo }] = await Promise.all([
      Mosquitto.start(t),
      startMesh(t, ['alpha', 'bravo']),
    ])
    const reports = reportsOf(alpha)
    await bridgeMqtt(alpha, broker.url, { topics: '#' })
    const [heard, device] = await Promise.all([heardBy(bravo, 'up'), deviceAt(t, broker)])
    for (let index = 0; index < 50_000; index += 1) await bravo.publish('down', index)
    await until(() => device.lines.at(-1) === 'down 49999', 'the last one at the broker', 60_000)
    t.true(device.lines.join() === numbered('down', 50_000))
    for (let index = 0; index < 50_000; index += 1000)
      await Promise.all(Array.from({ length: 1000 }, (_, more) => device.say('up', `${index + more}`)))
    await until(() => heard.at(-1) === 'up 49999', 'the last one in the mesh', 60_000)
    t.true(heard.join() === numbered('up', 50_000))
    t.deepEqual(reports, ['connected'])
  },
)

brokerTest(
  'Q7 while the broker hangs, a bridge reports its 64 MiB queue overflow and blocks no publisher',
  async (t) => {
    const [broker, node] = await Promise.all([Mosquitto.start(t), lone(t)])
    const reports = reportsOf(node)
    await bridgeMqtt(node, broker.url, { topics: '#' })
    broker.freeze()
    const megabyte = Buffer.alloc(2 ** 20)
    for (let index = 0; index < 80; index += 1) {
      await node.publish('large', megabyte)
      if (index === 8) await node.publish('value', 'kept', { retain: true })
    }
    await until(() => reports.length > 1, 'the report')
    broker.continue()
    const device = await deviceAt(t, broker)
    await device.client.unsubscribeAsync('#')
    await device.client.subscribeAsync('value')
    await has(device.lines, 'value kept')
    t.is(reports.length, 2)
    t.regex(reports[1], /more than 64 MiB wait for the broker.*bring the broker back/)
  },
)

async function pair(t) {
  const [broker, mesh] = await Promise.all([Mosquitto.start(t), startMesh(t, ['alpha', 'bravo', 'user'])])
  const nodes = [mesh.alpha, mesh.bravo]
  const reports = nodes.map(reportsOf)
  const bridges = await Promise.all(nodes.map((node) => bridgeMqtt(node, broker.url, { topics: '#' })))
  const [heard, device] = await Promise.all([heardBy(mesh.user), deviceAt(t, broker)])
  const index = reports.findIndex((texts) => texts.includes('connected'))
  t.deepEqual(reports[1 - index], [])
  return {
    user: mesh.user,
    heard,
    device,
    runner: nodes[index],
    bridge: bridges[index],
    next: reports[1 - index],
  }
}

for (const closed of ['runner', 'bridge'])
  brokerTest(
    `Q7 no message is lost or duplicated when the ${closed} is closed and another node takes over`,
    async (t) => {
      const scene = await pair(t)
      const { user, heard, device, next } = scene
      let [sent, closing] = [0, undefined]
      for (let after = 0; after < 50; after += next.includes('connected') ? 1 : 0) {
        await Promise.all([user.publish('down', sent), device.say('up', `${sent}`), quiet(1)])
        sent += 1
        if (sent === 50) closing = scene[closed].close({ drain: HANGS_MS })
      }
      await Promise.all([closing, has(heard, `up ${sent - 1}`), has(device.lines, `down ${sent - 1}`)])
      // Two publishers have no order between them.
      heard.sort((one, other) => one.slice(3) - other.slice(3))
      t.is(heard.join(), numbered('up', sent))
      t.is(device.lines.join(), numbered('down', sent))
    },
  )
