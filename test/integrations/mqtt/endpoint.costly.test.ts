/** Messages between devices and the mesh: payloads, QoS, retained values, sessions and transports. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { FETCH, MESSAGES } from '../../../src/features/topics/protocol/verbs.ts'
import { RetainedDiskStore } from '../../../src/features/topics/retained/disk.ts'
import { serveMqtt } from '../../../src/integrations/mqtt/server.ts'
import { hostOf } from '../../../src/node/host.ts'
import {
  errorOf,
  HANGS_MS,
  PATIENT_TICK_MS,
  peersOf,
  portOf,
  rerouted,
  startNode,
  temporaryFolder,
  until,
} from '../../support/mesh.ts'
import { certificateIn } from '../../support/mosquitto.ts'
import { skipsWithout } from '../../support/skip.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import {
  device,
  hello,
  oneEndpoint,
  packet,
  Raw,
  serve,
  serveAll,
  subscriber,
  twoEndpoints,
} from './endpoint-scene.ts'

test('Q1: devices at both nodes get each message once, in order, at the lower of the two QoS levels', async (t) => {
  const [alpha, bravo] = await twoEndpoints(t)
  const publisher = await device(t, alpha)
  const cases = [alpha, bravo].flatMap((at) => ([0, 1, 2] as const).map((qos) => ({ at, qos })))
  const devices = await Promise.all(cases.map(({ at, qos }) => subscriber(t, at, { filter: 'a/+', qos })))
  // A second filter that matches must not bring a second copy.
  for (const { client } of devices) await client.subscribeAsync('a/#', { qos: 0 })
  for (const qos of [0, 1, 2] as const)
    await Promise.all(
      [0, 1, 2].map((index) => publisher.client.publishAsync('a/b', `${qos}${index}`, { qos })),
    )
  for (const [index, { qos: most }] of cases.entries()) {
    const wanted = [0, 1, 2].flatMap((qos) =>
      [0, 1, 2].map((at) => `a/b ${qos}${at} q${Math.min(qos, most)}`),
    )
    t.deepEqual(await devices[index].got(9), wanted)
  }
  t.deepEqual(alpha.counts(), { devices: 4, received: 9, sent: 27, refused: 0, dropped: 0, gaps: 0 })
})

test('Q2: node.subscribe gets MQTT payloads as bytes, and devices get values as bytes, text or JSON', async (t) => {
  const alpha = await oneEndpoint(t)
  const { client, got } = await subscriber(t, alpha, { filter: 'out', qos: 2 })
  for (const value of [Buffer.from('raw'), 'ü', undefined, { on: true }, 1.5, null])
    await alpha.node.publish('out', value)
  const payloads = ['raw', 'ü', '', '{"on":true}', '1.5', 'null']
  t.deepEqual(
    await got(6),
    payloads.map((each) => `out ${each} q1`),
  )
  const messages = await alpha.node.subscribe('/in//')
  await client.publishAsync('/in//', Buffer.from([0, 255]))
  t.deepEqual((await messages.next()).value.value, Buffer.from([0, 255]))
})

test('Q3: PUBACK waits until the subscribing node has the message, without blocking later packets', async (t) => {
  // A PUBACK does not wait for a dead node, so the stalled proxy must not make bravo one.
  const peers = await peersOf(['alpha', 'bravo'], { tickMs: PATIENT_TICK_MS })
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const [node, bravo] = await Promise.all([
    startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) }),
    startNode(t, { name: 'bravo', peers, advertise: proxy.address }),
  ])
  await Promise.all([node.ready(HANGS_MS), bravo.ready(HANGS_MS)])
  const got: string[] = []
  await bravo.subscribe('t', (value) => got.push(`${value}`))
  const alpha = await serve(node)
  const raw = new Raw(t, alpha.port, hello('a'))
  await raw.has('20020000')
  proxy.stall()
  for (const id of [1, 2, 3]) {
    raw.send(packet(0x32, 't', [0, id, 48 + id]))
    await until(() => alpha.counts().received === id, 'it is read')
  }
  raw.send(packet(0xc0))
  await raw.has('d000')
  t.is(raw.hex, '20020000d000')
  proxy.resume()
  await raw.has('400200014002000240020003')
  t.deepEqual(await until(() => got.length === 3 && got, 'bravo has them'), ['1', '2', '3'])
})

test('Q3: a duplicate QoS 2 PUBLISH is not published again, even on a new connection', async (t) => {
  const alpha = await oneEndpoint(t)
  const { got } = await subscriber(t, alpha)
  const lasting = hello('a', { isClean: false })
  const again = packet(0x3c, 't', [0, 7, 49])
  await new Raw(t, alpha.port, lasting, packet(0x34, 't', [0, 7, 49]), again).has('5002000750020007')
  const second = new Raw(t, alpha.port, lasting, again)
  await second.has('2002010050020007')
  second.send(packet(0x62, [0, 7]))
  await second.has('70020007')
  second.send(packet(0x34, 't', [0, 7, 50]))
  t.deepEqual(await got(2), ['t 1 q1', 't 2 q1'])
})

test('Q3: a retained value that fails its schema is reported, and one that is not saved gets no PUBACK', async (t) => {
  const alpha = await oneEndpoint(t)
  alpha.node.defineTopic('t', {
    '~standard': { version: 1, validate: () => ({ issues: [{ message: 'no' }] }) },
  })
  const refused = new Raw(t, alpha.port, hello('a'), packet(0x33, 't', [0, 1, 49]))
  await alpha.reason(/is refused.*its schema/)
  await refused.has('40020001')
  alpha.node.publish = async () => ({ seq: 1, ok: false, acked: [], behind: [], unsaved: ['bravo'] })
  const unsaved = new Raw(t, alpha.port, hello('b'), packet(0x33, 't', [0, 1, 49]))
  await alpha.reason(/bravo could not save/)
  await unsaved.closed()
  t.deepEqual([refused.hex, unsaved.hex], ['2002000040020001', '20020000'])
})

test('Q3: a retained QoS 2 message is delivered once, however often saving it to disk fails', async (t) => {
  const node = await startNode(t, {
    name: 'alpha',
    bind: '127.0.0.1:0',
    seeds: [],
    stateDir: temporaryFolder(t),
  })
  const alpha = await serve(node, { persist: true, topics: 'full/#' })
  const { got } = await subscriber(t, alpha, { filter: 'full/#', qos: 2 })
  const { saved } = RetainedDiskStore.prototype
  let isFull = true
  // Other tests have disks too.
  RetainedDiskStore.prototype.saved = function (this: RetainedDiskStore) {
    return isFull && this.covers('full/t') && !this.covers('t') ? Promise.resolve(false) : saved.call(this)
  }
  t.teardown(() => {
    RetainedDiskStore.prototype.saved = saved
  })
  const send = () =>
    new Raw(t, alpha.port, hello('a', { isClean: false }), packet(0x35, 'full/t', [0, 7, 49]))
  for (const connack of ['20020000', '20020100']) {
    const raw = send()
    await raw.closed()
    t.is(raw.hex, connack)
  }
  isFull = false
  await send().has('50020007')
  await node.publish('full/end', '2')
  t.deepEqual(await got(2), ['full/t 1 q2', 'full/end 2 q1'])
})

test('Q3: at the limit of retained values, a retained PUBLISH is refused and the connection stays open', async (t) => {
  const alpha = await oneEndpoint(t)
  for (let index = 0; index < 16; index += 1)
    await alpha.node.publish(`big/${index}`, Buffer.alloc(4 * 2 ** 20 - 100), { retain: true })
  const [old, recent] = [await device(t, alpha), await device(t, alpha, { protocolVersion: 5 })]
  for (const qos of [1, 2] as const) {
    const send = ({ client }: typeof old) => client.publishAsync('t', 'x'.repeat(5000), { qos, retain: true })
    await t.throwsAsync(send(recent), { code: 0x97 })
    await send(old)
  }
  t.is(alpha.reasons.filter((text) => /is refused.*100000 retained values/.test(text)).length, 4)
  t.true(old.client.connected && recent.client.connected)
})

test('Q3: a retained value that one disk fails to save is reported, but acknowledged if another saved it', async (t) => {
  const peers = await peersOf(['alpha'])
  const node = await startNode(t, { name: 'alpha', peers, stateDir: temporaryFolder(t) })
  const alpha = await serve(node, { persist: true })
  const problems: string[] = []
  node.on('retained:problem', ({ text }) => problems.push(text))
  const unsaved = ['bravo']
  node.publish = async () => ({ seq: 1, ok: false, acked: [], behind: [], unsaved })
  const raw = new Raw(t, alpha.port, hello('a'), packet(0x33, 't', [0, 1, 49]), packet(0x35, 't', [0, 2, 49]))
  await raw.has('4002000150020002')
  t.regex(await until(() => problems[0], 'it is reported'), /^bravo could not save/)
  unsaved.push('alpha')
  raw.send(packet(0x33, 't', [0, 3, 49]))
  await raw.closed()
  t.false(raw.hex.includes('40020003'))
})

test("Q5: devices share the mesh's retained values, and see the retain flag only when they subscribe", async (t) => {
  const [alpha, bravo] = await twoEndpoints(t)
  const { client } = await device(t, alpha)
  await client.publishAsync('lamp', 'ON', { qos: 1, retain: true })
  await alpha.node.publish('fan', { speed: 2 }, { retain: true, until: 'all' })
  const { got } = await subscriber(t, bravo)
  t.deepEqual([...(await got(2))].sort(), ['fan {"speed":2} q1 retained', 'lamp ON q1 retained'])
  await client.publishAsync('lamp', '', { qos: 1, retain: true })
  t.is((await got(3))[2], 'lamp  q1')
  t.is(await bravo.node.retained('lamp'), undefined)
})

test('Q5: after a superseded retained message arrives late, devices get the winning value again', async (t) => {
  const peers = await peersOf(['alpha', 'bravo'], { tickMs: PATIENT_TICK_MS })
  const proxy = await TcpProxy.start(t, portOf(peers, 'bravo'))
  const nodes = await Promise.all([
    startNode(t, { name: 'alpha', peers: rerouted(peers, { bravo: proxy.address }) }),
    startNode(t, { name: 'bravo', peers, advertise: proxy.address }),
  ])
  const [alpha, bravo] = await Promise.all((await serveAll(nodes)).map((at) => subscriber(t, at, { qos: 2 })))
  const options = { qos: 2, retain: true } as const
  proxy.stall()
  alpha.client.publish('door', 'open', options)
  await alpha.got(1)
  bravo.client.publish('door', 'closed', options)
  await bravo.got(1)
  proxy.resume()
  t.deepEqual(await bravo.got(3), ['door closed q2', 'door open q2', 'door closed q2'])
  t.deepEqual(await alpha.got(2), ['door open q2', 'door closed q2'])
})

test('Q5: a replicated retained value has the retain flag only if the device has not seen an earlier one', async (t) => {
  const [{ node: writer }, bravo] = await twoEndpoints(t)
  await writer.publish('door', 'closed', { retain: true, until: 'all' })
  // From now on, bravo gets the values of alpha only as a holder, without their messages.
  const [from, to] = [hostOf(writer), hostOf(bravo.node)]
  const [send, call] = [from.send.bind(from), to.call.bind(to)]
  from.send = (verb, ...rest) => (verb === MESSAGES ? Promise.resolve() : send(verb, ...rest))
  to.call = (verb, ...rest) => (verb === FETCH ? Promise.reject(new Error()) : call(verb, ...rest))
  const [panel, events] = [await subscriber(t, bravo), await device(t, bravo, { protocolVersion: 5 })]
  await events.client.subscribeAsync('#', { qos: 1, rh: 2 })
  await panel.got(1)
  await Promise.all(
    ['door', 'gate'].map((topic) => writer.publish(topic, 'open', { retain: true, until: 'all' })),
  )
  t.deepEqual([...(await panel.got(3))].sort(), [
    'door closed q1 retained',
    'door open q1',
    'gate open q1 retained',
  ])
  t.deepEqual([...(await events.got(2))].sort(), ['door open q1 retained', 'gate open q1 retained'])
})

test('a persistent session gets its missed QoS 1 messages, and unacknowledged ones again with DUP', async (t) => {
  const alpha = await oneEndpoint(t)
  const lasting = hello('a', { isClean: false })
  const first = new Raw(
    t,
    alpha.port,
    lasting,
    packet(0x82, [0, 1], 't', [1], 'u', [1]),
    packet(0xa2, [0, 2], 'u'),
  )
  await first.has('b0020002')
  await alpha.node.publish('t', '1')
  await first.has(packet(0x32, 't', [0, 1, 49]).toString('hex'))
  first.socket.destroy()
  await until(() => alpha.counts().devices === 0, 'it has left')
  const { client } = await device(t, alpha)
  for (const [topic, qos] of [
    ['t', 0],
    ['u', 1],
    ['t', 1],
  ] as const)
    await client.publishAsync(topic, '2', { qos })
  const second = new Raw(t, alpha.port, lasting)
  const wanted = [packet(0x20, [1, 0]), packet(0x3a, 't', [0, 1, 49]), packet(0x32, 't', [0, 2, 50])]
  await second.has(Buffer.concat(wanted).toString('hex'))
  t.false((await device(t, alpha, { clientId: 'a' })).isPresent)
  t.false((await device(t, alpha, { clientId: 'a', clean: false })).isPresent)
})

test('a burst far larger than the queue limits is delivered completely, through backpressure', async (t) => {
  const limits = { queueBytes: 200_000, paceBytes: 10_000, paceMs: HANGS_MS, unconfirmedBytes: 50_000 }
  const [alpha, bravo] = await twoEndpoints(t, { limits: { ...limits, inFlight: 20 } })
  const { got } = await subscriber(t, bravo)
  const texts = Array.from({ length: 4000 }, (_, index) => `${index}`.padEnd(300, '.'))
  const burst = texts.map((text, index) => packet(0x32, 't', [1 + (index >> 8), index], Buffer.from(text)))
  const raw = new Raw(t, alpha.port, hello('fast'), ...burst)
  t.deepEqual(
    await got(4000),
    texts.map((text) => `t ${text} q1`),
  )
  await until(() => raw.hex.length === 8 * 4001, 'all are acknowledged')
})

test('devices on TCP, TLS, WebSocket and secure WebSocket exchange 3 MB messages', async (t) => {
  if (skipsWithout(t, 'openssl')) return
  const { cert, key, ca } = certificateIn(temporaryFolder(t))
  const listen = ['mqtt', 'mqtts', 'ws', 'wss'].map((scheme) => `${scheme}://127.0.0.1:0`)
  const { urls, node } = await oneEndpoint(t, { listen, tls: { cert, key: readFileSync(key) } })
  t.is(urls.length, listen.length)
  t.deepEqual(node.members()[0].announced['zmqnet.mqtt'], { urls })
  const devices = await Promise.all(
    urls.map((url) => subscriber(t, { urls: [url] }, { ca: readFileSync(ca) })),
  )
  const text = 'x'.repeat(3_000_000)
  for (const { client } of devices) await client.publishAsync('t', text, { qos: 1 })
  for (const { got } of devices) t.true((await got(4)).every((line) => line === `t ${text} q1`))
})

test('with tls.ca, a device must present a client certificate', async (t) => {
  if (skipsWithout(t, 'openssl')) return
  const folder = temporaryFolder(t)
  const [own, ofDevice] = [certificateIn(folder), certificateIn(folder, 'device')]
  const alpha = await oneEndpoint(t, { tls: { ...own, ca: ofDevice.ca } })
  const ca = readFileSync(own.ca)
  await t.throwsAsync(device(t, alpha, { ca }))
  await alpha.reason(/TLS handshake failed/)
  await device(t, alpha, { ca, cert: readFileSync(ofDevice.cert), key: readFileSync(ofDevice.key) })
})

test('Q6: an endpoint without users refuses a WebSocket from a foreign origin, unless anonymous is set', async (t) => {
  const listen = ['ws://127.0.0.1:0/mqtt']
  const [closed, open] = await Promise.all([
    oneEndpoint(t, { listen }),
    oneEndpoint(t, { listen, anonymous: true }),
  ])
  const foreign = { wsOptions: { origin: 'https://example.com' } }
  await t.throwsAsync(device(t, closed, foreign))
  await closed.reason(/web page of "https:\/\/example.com"/)
  await device(t, closed, { wsOptions: { origin: 'http://localhost:3000' } })
  await device(t, open, foreign)
})

test('serveMqtt reports all invalid options at once, and works again after a failure or close()', async (t) => {
  const alpha = await oneEndpoint(t)
  const wrong = { listen: ['mqtts://0.0.0.0:1', 'tcp://x'], topics: 'a/#/b' }
  const { message } = await errorOf(t, serveMqtt(alpha.node, wrong))
  t.regex(message, /^4 errors.*topics: .*listen\[1\]: .*users: other machines.*tls: /s)
  t.regex((await errorOf(t, serveMqtt(alpha.node, { port: 0 }))).message, /has an endpoint already/)
  const other = await oneEndpoint(t)
  await alpha.close()
  t.deepEqual([alpha.counts(), alpha.node.members()[0].announced['zmqnet.mqtt']], [undefined, undefined])
  t.is((await errorOf(t, serveMqtt(alpha.node, { port: other.port }))).code, 'ADDRESS_IN_USE')
  await device(t, await serveMqtt(alpha.node, { port: 0 }))
  t.is(alpha.counts().devices, 1)
})
