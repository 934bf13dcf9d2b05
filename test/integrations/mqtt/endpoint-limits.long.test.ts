/** Bad input and limits: each ends only its own connection, with a reason. */

import test from 'ava'
import fc from 'fast-check'
import { PacketFramer } from '../../../src/integrations/mqtt/codec/packets.ts'
import { covers, FilterIndex, overlaps } from '../../../src/integrations/mqtt/filters.ts'
import { LIMITS } from '../../../src/integrations/mqtt/limits.ts'
import { until } from '../../support/mesh.ts'
import { device, hello, oneEndpoint, packet, Raw, subscriber } from './endpoint-scene.ts'

const BAD: readonly (readonly [RegExp, ...Buffer[]])[] = [
  [/not CONNECT; it seems to speak HTTP/, Buffer.from('GET / HTTP/1.1\r\n\r\n')],
  [/declares 2097151 bytes/, Buffer.from([0x10, 0xff, 0xff, 0x7f])],
  [/declares 268435455 bytes/, hello('a'), Buffer.from([0x30, 0xff, 0xff, 0xff, 0x7f])],
  [/its length field has more than four bytes/, hello('b'), Buffer.from([0x30, 0xff, 0xff, 0xff, 0xff])],
  [/malformed.*protocolId/, packet(0x10, 'XMPP', [4, 2, 0, 0], 'c')],
  [/malformed.*QoS bits/, hello('d'), packet(0x36, 'home/t', [0, 1])],
  [/its id is 0/, hello('e'), packet(0x32, 'home/t', [0, 0])],
  [/second CONNECT/, hello('f'), hello('f')],
  [/only for filters/, hello('g'), packet(0x30, 'home/#')],
  [/not UTF-8/, hello('j'), packet(0x30, [0, 6], Buffer.from('home/'), [0xff])],
  [/persistent session, and has no client id/, hello('', { isClean: false })],
  [/client id has more than/, hello('k'.repeat(2000))],
  [/will on "office"/, packet(0x10, 'MQTT', [4, 6, 0, 0], 'l', 'office', 'gone')],
  [/keep-alive of 1 s/, hello('m', { keepAlive: 1 })],
  [/only a server/, hello('n'), packet(0x20, [0, 0])],
  [/unknown version/, packet(0x10, 'MQTT', [6, 2, 0, 0], 'o')],
  [/id has a null character/, hello('p\0')],
  [/user name.*not UTF-8/, packet(0x10, 'MQTT', [4, 0x82, 0, 0], 'q', [0, 1, 0xff])],
  [/will has QoS 3/, packet(0x10, 'MQTT', [4, 0x1e, 0, 0], 'r', 'home/t', '')],
  [/no filter/, hello('s'), packet(0xa2, [0, 1])],
  [/its id is 0/, hello('t'), packet(0x82, [0, 0], 'home/t', [0])],
  [/wildcard in a wrong place/, hello('u'), packet(0x82, [0, 1], 'home/#/t', [0])],
  [/it has no id/, hello('v'), packet(0x40, [1]), packet(0xc0)],
  [/too long/, hello('w'), packet(0xc0, [0])],
]

test('each invalid packet closes only its own connection, with a reported reason', async (t) => {
  const alpha = await oneEndpoint(t, { topics: 'home/#' })
  const { client, got } = await subscriber(t, alpha)
  await Promise.all(
    BAD.map(([reason, ...packets]) =>
      Promise.all([new Raw(t, alpha.port, ...packets).closed(), alpha.reason(reason)]),
    ),
  )
  await client.publishAsync('home/t', 'well')
  t.deepEqual(await got(1), ['home/t well q0'])
  t.like(alpha.counts(), { devices: 1, refused: BAD.length })
  await alpha.log.first(/^warn MQTT device "j" at 127.0.0.1:\d+: it may not publish on "home/)
})

test('a forbidden PUBLISH is acknowledged in order, dropped and reported, and the device stays connected', async (t) => {
  const alpha = await oneEndpoint(t, { topics: 'home/#' })
  const seen = await alpha.node.subscribe('#')
  const messages = [
    packet(0x32, 'home/a', [0, 1]),
    packet(0x32, 'office', [0, 2]),
    packet(0x34, '$SYS/x', [0, 3]),
    packet(0x30, 'office'),
    packet(0x32, 'home/b', [0, 4]),
  ]
  await new Raw(t, alpha.port, hello('a'), ...messages).has('40020001400200025002000340020004')
  t.deepEqual([(await seen.next()).value.topic, (await seen.next()).value.topic], ['home/a', 'home/b'])
  await alpha.reason(/publish on "office": this endpoint has only/)
  t.like(alpha.counts(), { devices: 1, refused: 3 })
})

test('one session can have 8,000 subscriptions', async (t) => {
  const alpha = await oneEndpoint(t)
  const filters = Array.from({ length: 8000 }, (_, index) => [`home/${index}`, [0]]).flat()
  const raw = new Raw(t, alpha.port, hello('a'), packet(0x82, [0, 1], ...filters))
  await raw.has(packet(0x90, [0, 1], Buffer.alloc(8000)).toString('hex'))
  await alpha.node.publish('home/7999', 'x')
  await t.notThrowsAsync(raw.has(packet(0x30, 'home/7999', [120]).toString('hex')))
})

test('SUBACK refuses $ topics, topics that are not served and excess filters, without disconnecting', async (t) => {
  const alpha = await oneEndpoint(t, { topics: 'home/#', limits: { allSubscriptions: 2 } })
  await alpha.node.publish('office', 1, { retain: true })
  await alpha.node.publish('home/\n', 1, { retain: true })
  const filters = ['$other/#', 'office', '#', 'home/a', 'home/b'].flatMap((filter) => [filter, [0]])
  const raw = new Raw(t, alpha.port, hello('a'), packet(0x82, [0, 1], ...filters))
  await alpha.reason(/node has 2 subscriptions/)
  await alpha.reason(/MQTT forbids its characters/)
  raw.send(packet(0xc0))
  await raw.has('d000')
  t.is(raw.hex, '20020000900700018080000080d000')
})

for (const scheme of ['mqtt', 'ws'])
  test(`${scheme}:// connections that send no CONNECT are closed, and do not keep a device out`, async (t) => {
    const listen = [`${scheme}://127.0.0.1:0`]
    const alpha = await oneEndpoint(t, { listen, limits: { strangers: 2, connectMs: 3000 } })
    const silent = [1, 2, 3].map(() => new Raw(t, alpha.port))
    await alpha.reason(/more than 2 connections wait/)
    const { client } = await device(t, alpha)
    await Promise.all(silent.map((each) => each.closed()))
    await alpha.reason(/no CONNECT within 3 s|handshake took over 3 s/)
    t.true(client.connected)
  })

for (const qos of [0, 1])
  test(`a device that never reads its QoS ${qos} messages is disconnected, and another gets all of them`, async (t) => {
    const alpha = await oneEndpoint(t, { limits: { queueBytes: 8_000_000, stalledMs: 3000 } })
    const deaf = new Raw(t, alpha.port, hello('deaf'), packet(0x82, [0, 1], 't', [qos]))
    await deaf.has('9003')
    deaf.socket.pause()
    const { got } = await subscriber(t, alpha)
    for (let index = 1; index <= 40; index += 1) {
      await alpha.node.publish('t', Buffer.alloc(500_000, 'x'))
      await got(index)
    }
    await alpha.reason(/it does not read/)
    t.like(alpha.counts(), { devices: 1, refused: 1 })
    t.true(alpha.counts().dropped > 0)
  })

test("an offline device's full queue keeps the newest messages, and counts the others as dropped", async (t) => {
  const alpha = await oneEndpoint(t, { limits: { queueBytes: 2500 } })
  await (await subscriber(t, alpha, { clientId: 'a', clean: false })).client.endAsync()
  await until(() => alpha.counts().devices === 0, 'it has left')
  for (const digit of '12345') await alpha.node.publish('t', digit.repeat(1000))
  await until(() => alpha.counts().dropped === 3, 'three are dropped')
  const raw = new Raw(t, alpha.port, hello('a', { isClean: false }))
  await raw.has('35'.repeat(1000))
  t.deepEqual(
    [...'12345'].filter((digit) => raw.hex.includes(`3${digit}`.repeat(1000))),
    ['4', '5'],
  )
})

test('the endpoint limits connected devices and offline sessions, and expires sessions after sessionMs', async (t) => {
  const alpha = await oneEndpoint(t, { limits: { devices: 1, absentSessions: 1, sessionMs: 3000 } })
  for (const clientId of ['a', 'b']) {
    const { client } = await device(t, alpha, { clientId, clean: false })
    await t.throwsAsync(device(t, alpha), { message: /Server unavailable/ })
    await client.endAsync()
    await until(() => alpha.counts().devices === 0, 'it has left')
  }
  await alpha.reason(/more than 1 devices are away/)
  await alpha.reason(/away for too long/)
  t.false((await device(t, alpha, { clientId: 'b', clean: false })).isPresent)
})

test('PacketFramer detects the first oversized packet, however the bytes are chunked', (t) => {
  const sizes = fc.array(fc.nat(400), { maxLength: 6 })
  const property = fc.property(sizes, fc.integer({ min: 1, max: 50 }), (lengths, step) => {
    const bytes = Buffer.concat([
      hello('a'),
      ...lengths.map((length) => packet(0x30, Buffer.alloc(length, 255))),
    ])
    const framing = new PacketFramer({ ...LIMITS, packetBytes: 300 })
    for (let at = 0; at < bytes.length && !framing.fault; ) at += framing.scan(bytes.subarray(at, at + step))
    return framing.fault?.match(/\d+/)?.[0] === lengths.find((length) => length > 300)?.toString()
  })
  t.notThrows(() => fc.assert(property, { seed: 35 }))
})

test('covers() and overlaps() agree with the sets of topics that two filters match', (t) => {
  const longer = (starts: string[], levels: string[]) => starts.flatMap((a) => levels.map((b) => `${a}/${b}`))
  const all = (levels: string[], depth: number): string[] =>
    depth === 1 ? levels : [...levels, ...longer(all(levels, depth - 1), levels)]
  const topics = all(['a', '', 'z'], 4)
  const plain = all(['a', '', '+'], 2)
  const filters = ['#', ...plain, ...longer(plain, ['#'])].map((filter) => {
    const tree = new FilterIndex()
    tree.add(filter, { name: 'one' })
    return { filter, matched: topics.filter((topic) => tree.match(topic).length > 0) }
  })
  for (const one of filters)
    for (const other of filters) {
      const shared = other.matched.filter((topic) => one.matched.includes(topic)).length
      const found = [covers(one.filter, other.filter), overlaps(one.filter, other.filter)]
      t.deepEqual(found, [shared === other.matched.length, shared > 0], `${one.filter} ${other.filter}`)
    }
})
