/**
 * The small home of docs/guides/mqtt.md, with its hubs in processes of their own.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { connectAsync } from 'mqtt'
import { Example } from '../../support/example.ts'
import { peersOf, temporaryFolder, until } from '../../support/mesh.ts'

test("the MQTT guide's example fails over when a hub is killed, and keeps its state when both are", async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(
    join(folder, 'peers.json'),
    JSON.stringify({ ...(await peersOf(['hall', 'cellar'])), log_level: 0 }),
  )
  const start = async (name) => {
    const hub = new Example(t, 'home.mjs', { folder, args: [name, '0'], env: { ZMQNET_STATE_DIR: folder } })
    const line = await until(() => hub.lines.find((each) => each.startsWith('devices')), 'the endpoint')
    const device = await connectAsync(line.split(' ').at(-1), { reconnectPeriod: 0 })
    t.teardown(() => device.end(true))
    const states = []
    device.on('error', () => {}).on('message', (_topic, payload) => states.push(String(payload)))
    await device.subscribeAsync('hall/lamp', { qos: 1 })
    return Object.assign(hub, { name, device, states })
  }
  const runsRule = ({ lines }) => lines.includes('the rule runs here')
  const hubs = await Promise.all([start('hall'), start('cellar')])
  await Promise.all(hubs.flatMap((hub) => hubs.map(({ name }) => hub.showed(`status/${name} online`))))
  const first = await until(() => hubs.find(runsRule), 'the rule')
  const second = hubs.find((hub) => hub !== first)
  await second.device.publishAsync('hall/switch', 'pressed', { qos: 1 })
  await until(() => first.states.includes('ON') && second.states.includes('ON'), 'the lamp')
  await first.end()
  await second.showed(`status/${first.name} offline`)
  await until(() => runsRule(second), 'the rule has moved')
  const before = second.states.at(-1)
  await second.device.publishAsync('hall/switch', 'pressed', { qos: 1 })
  await until(() => second.states.at(-1) !== before, 'the lamp again')
  // Its acknowledgement says that all earlier values of this node are on disk, too.
  await second.device.publishAsync('hall/note', 'saved', { qos: 1, retain: true })
  await second.end()
  const again = await start(second.name)
  t.is(await until(() => again.states[0], 'the last state'), second.states.at(-1))
})
