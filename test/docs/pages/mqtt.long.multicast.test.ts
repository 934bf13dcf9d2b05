/**
 * The guide to MQTT. MQTT.js plays the devices, and Home Assistant. integrations/mqtt/guide.long.test.ts runs the
 * two hubs of the example.
 */

import test, { type ExecutionContext } from 'ava'
import { connectAsync, type IClientOptions } from 'mqtt'
import { serveMqtt } from '../../../src/integrations/mqtt/server.ts'
import { until } from '../../support/mesh.ts'
import { blockWith } from '../blocks.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'
import { commandsWith, type Terminal, terminalFor } from './terminal.ts'

const GUIDE = 'docs/guides/mqtt.md'

async function connect(t: ExecutionContext, url: string, filter: string, options: IClientOptions = {}) {
  const client = await connectAsync(url, { reconnectPeriod: 0, ...options })
  t.teardown(() => void client.end(true))
  const heard: string[] = []
  client.on('error', () => {}).on('message', (topic, payload) => heard.push(`${topic} ${payload}`))
  await client.subscribeAsync(filter)
  return Object.assign(client, { heard })
}

async function startHub(terminal: Terminal, command: string) {
  const hub = terminal.start(command)
  const [url] = await hub.until(() => /mqtt:\/\/127\.0\.0\.1:\d+/.exec(hub.output), 'endpoint')
  return Object.assign(hub, { url })
}

testPage(GUIDE, {
  async serveMqtt(t, code) {
    const { own } = await terminalFor(t, [1883])
    await evaluate(t, own(code))
    const device = await connect(t, own('mqtt://127.0.0.1:1883'), 'site/heating')
    for (const degrees of ['17.5', '21']) await device.publishAsync('site/hall/temperature', degrees)
    await until(() => device.heard.length > 1, 'the heating')
    t.deepEqual(device.heard, ['site/heating {"on":true}', 'site/heating {"on":false}'])
  },
})

test.serial(
  'the MQTT guide\'s user "lamp" may publish only its own status, and read only its own topic',
  async (t) => {
    const terminal = await terminalFor(t, [1883])
    const [addUser = '', serve = ''] = commandsWith(GUIDE, 'add-user lamp')
    await terminal.run(addUser, 'secret\n')
    const { url } = await startHub(terminal, serve)
    const login = { username: 'lamp', password: 'secret', clientId: 'lamp-1', protocolVersion: 5 } as const
    const lamp = await connect(t, url, 'hall/lamp', login)
    await lamp.publishAsync('status/lamp-1', 'online', { qos: 1 })
    await t.throwsAsync(lamp.publishAsync('status/other', 'online', { qos: 1 }), {
      message: /Not authorized/,
    })
    await t.throwsAsync(lamp.subscribeAsync('hall/door'), { message: /Not authorized/ })
  },
)

test.serial("the MQTT guide's bridge forwards retained values in both directions", async (t) => {
  const { createNode } = libraryFor(t)
  const broker = await createNode({ network: 'broker' })
  const { port } = await serveMqtt(broker, { port: 0 })
  const node = await createNode({ network: 'home' })
  await broker.publish('hall/door', 'open', { retain: true })
  await node.publish('hall/lamp', 'ON', { retain: true })
  const terminal = await terminalFor(t, [], { ZMQNET_MQTT_PASSWORD: 'secret' })
  const [, , serve = ''] = commandsWith(GUIDE, '--mqtt-bridge')
  terminal.start(serve.replace('@broker', `@127.0.0.1:${port}`))
  const valueAt = async (side: typeof node, topic: string) => {
    for await (const { value } of await side.subscribe(topic, { retained: true, as: 'text' })) return value
    return undefined
  }
  t.deepEqual([await valueAt(node, 'hall/door'), await valueAt(broker, 'hall/lamp')], ['open', 'ON'])
})

/** The value of a setting of Home Assistant. A message has its payload and its topic. */
function setting(name: string): [string, string] {
  const [, value = ''] = new RegExp(`^${name}: +(.*)`, 'm').exec(blockWith(GUIDE, 'Discovery prefix')) ?? []
  return value.split(' on ') as [string, string]
}

test.serial("Home Assistant's birth, will and discovery messages work, also after a restart", async (t) => {
  const terminal = await terminalFor(t, [Number(setting('Port')[0])])
  const [addUser = '', serve = ''] = commandsWith(GUIDE, 'add-user homeassistant')
  t.true(serve.includes(`0.0.0.0:${setting('Port')[0]}`))
  await terminal.run(addUser, 'secret\n')
  const login = { username: setting('Username')[0], password: 'secret' }
  const [[prefix], [online, birthTopic]] = [setting('Discovery prefix'), setting('Birth message')]
  const [offline, willTopic] = setting('Will message')
  const startAssistant = async (url: string) => {
    const assistant = await connect(t, url, `${prefix}/+/+/config`, {
      ...login,
      protocolVersion: Number(setting('MQTT protocol')[0]) as 5,
      will: { topic: willTopic, payload: Buffer.from(offline) },
    })
    await assistant.publishAsync(birthTopic, online)
    return assistant
  }

  const hub = await startHub(terminal, serve)
  const lamp = await connect(t, hub.url, 'homeassistant/status', { ...login, protocolVersion: 4 })
  const assistant = await startAssistant(hub.url)
  await until(() => lamp.heard.length > 0, 'the birth message')
  const [topic, config] = ['homeassistant/light/lamp/config', '{"command_topic":"hall/lamp"}']
  await lamp.publishAsync(topic, config, { qos: 1, retain: true })
  t.is(await until(() => assistant.heard[0], 'the discovery'), `${topic} ${config}`)
  assistant.stream.destroy()
  await until(() => lamp.heard.length > 1, 'the will')
  t.deepEqual(lamp.heard, ['homeassistant/status online', 'homeassistant/status offline'])

  await hub.end()
  const again = await startAssistant((await startHub(terminal, serve)).url)
  t.is(await until(() => again.heard[0], 'the retained discovery'), `${topic} ${config}`)
})
