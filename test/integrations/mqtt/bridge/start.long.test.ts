/**
 * The first seconds of a bridge, in which no copy runs yet: a rolling restart does not wait for them (Q7).
 */

import { connectAsync } from 'mqtt'
import { bridgeMqtt, serveMqtt } from '../../../../src/integrations/mqtt/server.ts'
import { hostOf } from '../../../../src/node/host.ts'
import { HANGS_MS, quiet, startMesh, startNode, until } from '../../../support/mesh.ts'
import { Mosquitto } from '../../../support/mosquitto.ts'
import { brokerTest, deviceAt, has, lone, reportsOf } from './scene.ts'

const topics = '#'

/** Resolves when `observer` knows that `node` has the bridge. */
async function standBy(node, url, observer): Promise<void> {
  void bridgeMqtt(node, url, { topics })
  const isIt = ({ name, announced }) => name === node.name && announced.tasks !== undefined
  await until(() => hostOf(observer).peers().some(isIt), `the bridge of ${node.name}`)
}

/** Resolves when the message has passed `other`, so that a later bridge there does not get it. */
async function publishPast(node, topic, other): Promise<void> {
  const messages = await other.subscribe(topic)
  await node.publish(topic, 1)
  await messages.next()
}

brokerTest(
  "Q7 serveMqtt waits for a starting bridge, so that a device's first message is forwarded",
  async (t) => {
    const [broker, node] = await Promise.all([Mosquitto.start(t), lone(t)])
    const { lines } = await deviceAt(t, broker)
    const inMesh = node[Symbol.for('zmqnet.topics')]
    const attach = inMesh.attach.bind(inMesh)
    // The bridge is the slower one, as when it has to load its package.
    inMesh.attach = async (filter, ...rest) => {
      if (filter === 'n') await quiet(1000)
      return attach(filter, ...rest)
    }
    const bridging = bridgeMqtt(node, broker.url, { topics: 'n' })
    const { urls } = await serveMqtt(node, { port: 0 })
    t.truthy(hostOf(node).members()[0].announced.tasks)
    const client = await connectAsync(urls[0], { reconnectPeriod: 0 })
    t.teardown(() => client.end(true))
    await client.publishAsync('n', 'first', { qos: 1 })
    await Promise.all([bridging, has(lines, 'n first')])
  },
)

brokerTest(
  'Q7 a node that closes before any bridge is active forwards the messages that other nodes lack',
  async (t) => {
    const [broker, { alpha, bravo }] = await Promise.all([
      Mosquitto.start(t),
      startMesh(t, ['alpha', 'bravo']),
    ])
    for (const node of [alpha, bravo]) reportsOf(node)
    const { lines } = await deviceAt(t, broker)
    await standBy(alpha, broker.url, bravo)
    await publishPast(alpha, 'n', bravo)
    await standBy(bravo, broker.url, alpha)
    await alpha.publish('n', 2)
    await alpha.close({ drain: HANGS_MS })
    await bravo.publish('n', 3)
    await has(lines, 'n 3')
    t.deepEqual(lines, ['n 1', 'n 2', 'n 3'])
  },
)

brokerTest(
  'Q7 a standby bridge forwards the messages that predate the bridge that becomes active',
  async (t) => {
    const broker = await Mosquitto.start(t)
    const { lines } = await deviceAt(t, broker)
    // The name decides who gets the task, so it is the newer node in one of the two meshes.
    const play = async (older, newer) => {
      const mesh = await startMesh(t, [older, newer], { network: older })
      for (const name of [older, newer]) reportsOf(mesh[name])
      await standBy(mesh[older], broker.url, mesh[newer])
      await publishPast(mesh[older], older, mesh[newer])
      await bridgeMqtt(mesh[newer], broker.url, { topics })
      await mesh[older].publish(older, 2)
      await has(lines, `${older} 2`)
    }
    await Promise.all([play('alpha', 'bravo'), play('bravo', 'alpha')])
    for (const name of ['alpha', 'bravo'])
      t.deepEqual(
        lines.filter((line) => line.startsWith(name)),
        [`${name} 1`, `${name} 2`],
      )
  },
)

brokerTest(
  'Q7 a node that closes while the broker is down reports messages that newer bridges lack as lost',
  async (t) => {
    const [broker, { alpha, bravo }] = await Promise.all([
      Mosquitto.start(t),
      startMesh(t, ['alpha', 'bravo']),
    ])
    const [reports] = [alpha, bravo].map(reportsOf)
    await broker.kill()
    await standBy(alpha, broker.url, bravo)
    await publishPast(alpha, 'n', bravo)
    await standBy(bravo, broker.url, alpha)
    await alpha.close()
    t.regex(reports.join(), /before the broker had all messages, and 1 are lost/)
  },
)

brokerTest(
  "Q7 a closing standby bridge forwards its messages if the active bridge's node has just restarted",
  async (t) => {
    const [broker, mesh] = await Promise.all([Mosquitto.start(t), startMesh(t, ['alpha', 'bravo'])])
    const { alpha, bravo, peers } = mesh
    for (const node of [alpha, bravo]) reportsOf(node)
    const { lines } = await deviceAt(t, broker)
    await bridgeMqtt(alpha, broker.url, { topics })
    // Without its task, it is like a node that has not waited long enough to take over.
    bravo.run = (name) => hostOf(bravo).announce('tasks', { [name]: false }) ?? (() => {})
    await bridgeMqtt(bravo, broker.url, { topics })
    await alpha.close()
    await (await startNode(t, { name: 'alpha', peers })).ready(HANGS_MS)
    await bravo.ready(HANGS_MS)
    await bravo.publish('n', 1)
    await bravo.close({ drain: HANGS_MS })
    await has(lines, 'n 1')
    t.deepEqual(lines, ['n 1'])
  },
)
