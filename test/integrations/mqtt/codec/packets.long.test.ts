/** The packets of MQTT at their edges, and damaged ones. */

import test from 'ava'
import fc from 'fast-check'
import { until } from '../../../support/mesh.ts'
import { device, hello, oneEndpoint, packet, Raw, subscriber, twoEndpoints } from '../endpoint-scene.ts'

const hex = (...packets: Buffer[]) => Buffer.concat(packets).toString('hex')
const PING = packet(0xc0)

test('SUBACK has a return code for each filter, including a repeated one and one of 200 levels', async (t) => {
  const alpha = await oneEndpoint(t)
  const filters = ['a', [0], 'x/'.repeat(200), [1], 'a', [2]]
  await t.notThrowsAsync(
    new Raw(t, alpha.port, hello('a'), packet(0x82, [0, 1], ...filters)).has('90050001000102'),
  )
})

test('SUBSCRIBE reflects retained values that the same device set or cleared just before', async (t) => {
  const [alpha] = await twoEndpoints(t)
  await alpha.node.publish('old', '0', { retain: true, until: 'all' })
  const talk = [packet(0x31, 'old'), packet(0x31, 'new', [49]), packet(0x82, [0, 1], '#', [0]), PING]
  const raw = new Raw(t, alpha.port, hello('a'), ...talk)
  await raw.has('d000')
  t.is(raw.hex, `200200009003000100${hex(packet(0x31, 'new', [49]))}d000`)
})

test('an unknown protocol version gets CONNACK return code 1', async (t) => {
  const raw = new Raw(t, (await oneEndpoint(t)).port, packet(0x10, 'MQTT', [9, 2, 0, 0], 'a'))
  await raw.closed()
  t.is(raw.hex, '20020001')
})

test('Latin-1 client ids stay distinct; an empty id and a password without a user name are accepted', async (t) => {
  const alpha = await oneEndpoint(t)
  const withId = (byte: number) => packet(0x10, 'MQTT', [4, 2, 0, 0], [0, 1, byte])
  const others = [
    packet(0x10, 'MQIsdp', [3, 2, 0, 0], ''),
    packet(0x10, 'MQTT', [4, 0x42, 0, 0], 'a', 'secret'),
  ]
  for (const connect of [withId(0xe4), withId(0xf6), hello('ä'), ...others])
    await new Raw(t, alpha.port, connect).has('20020000')
  t.is(alpha.counts().devices, 5)
})

for (const [qos, type] of [
  [2, 0x40],
  [1, 0x70],
  [1, 0x50],
  [2, 0x70],
])
  test(`an ack of the wrong type (0x${type.toString(16)}) does not complete a QoS ${qos} delivery`, async (t) => {
    const alpha = await oneEndpoint(t)
    const lasting = hello('a', { isClean: false })
    const raw = new Raw(t, alpha.port, lasting, packet(0x82, [0, 1], 't', [qos]))
    await raw.has('9003')
    await alpha.node.publish('t', '1', { headers: { 'mqtt-qos': '2' } })
    await raw.has(hex(packet(0x30 | (qos << 1), 't', [0, 1, 49])))
    raw.send(packet(type, [0, 1]))
    await alpha.reason(/in place of/)
    await t.notThrowsAsync(
      new Raw(t, alpha.port, lasting).has(hex(packet(0x38 | (qos << 1), 't', [0, 1, 49]))),
    )
  })

test('MQTT 3.1 may repeat packets with DUP, and its CONNACK has no session flag', async (t) => {
  const alpha = await oneEndpoint(t)
  const connect = packet(0x10, 'MQIsdp', [3, 0, 0, 0], 'a')
  await new Raw(t, alpha.port, connect).has('20020000')
  const raw = new Raw(t, alpha.port, connect, packet(0x8a, [0, 1], 't', [0]), packet(0x6a, [0, 2]), PING)
  await raw.has('d000')
  t.is(raw.hex, '20020000900300010070020002d000')
})

test('a broker that connects in bridge mode gets no echo of its messages, and sees the retain flag', async (t) => {
  const alpha = await oneEndpoint(t)
  const connect = packet(0x10, 'MQTT', [0x84, 0x2e, 0, 0], 'shed', '$SYS/broker/connection/shed/state', '0')
  const { got } = await subscriber(t, alpha)
  const raw = new Raw(t, alpha.port, connect, packet(0x82, [0, 1], '#', [0]), packet(0x30, 'own', [49]))
  await got(1)
  await (await device(t, alpha)).client.publishAsync('mode', '2', { retain: true })
  await raw.has(hex(packet(0x31, 'mode', [50])))
  t.is(raw.hex, `200200009003000100${hex(packet(0x31, 'mode', [50]))}`)
  t.deepEqual(await got(2), ['own 1 q0', 'mode 2 q0'])
})

const USER = [0x26, 0, 1, 97, 0, 1, 98]
const TALKS = {
  '5': [
    packet(
      0x10,
      'MQTT',
      [5, 0x0e, 0, 0, 8, 0x21, 0, 5, 0x27, 0, 0, 1, 0],
      '',
      [5, 0x18, 0, 0, 0, 1],
      'will',
      'gone',
    ),
    packet(0x82, [0, 1, 2, 0x0b, 7], 'a/#', [0x1a]),
    packet(0x35, 'a/b', [0, 2, 22, ...USER, 1, 1, 2, 0, 0, 0, 9, 8, 0, 1, 97, 9, 0, 1, 0, 49]),
    ...[0x62, 0x50, 0x70, 0x40].map((type) => packet(type, [0, 9, 0, 7, ...USER])),
    packet(0xa2, [0, 3, 0], 'a/#'),
    PING,
    packet(0xe0, [0, 5, 0x11, 0, 0, 0, 0]),
  ],
  '3.1.1': [
    packet(0x10, 'MQTT', [4, 0xce, 0, 0], '', 'will', 'gone', 'name', 'secret'),
    packet(0x82, [0, 1], 'a/#', [2]),
    packet(0x35, 'a/b', [0, 2, 49]),
    ...[0x62, 0x50, 0x70, 0x40].map((type) => packet(type, [0, 2])),
    packet(0xa2, [0, 3], 'a/#'),
    PING,
    packet(0xe0),
  ],
}

for (const [version, packets] of Object.entries(TALKS))
  test(`corrupt MQTT ${version} packets never crash the endpoint or leak a connection`, async (t) => {
    const alpha = await oneEndpoint(t)
    const whole = new Raw(t, alpha.port, ...packets)
    await whole.closed()
    t.deepEqual([whole.hex.includes('d000'), alpha.reasons], [true, []])
    const talk = Buffer.concat(packets)
    const damage = fc.array(fc.tuple(fc.nat(talk.length - 1), fc.nat(255)), { minLength: 1, maxLength: 2 })
    const changed = fc.sample(damage, { seed: 35, numRuns: 300 }).map((changes) => {
      const bytes = Buffer.from(talk)
      for (const [at, byte] of changes) bytes[at] = byte
      return bytes
    })
    // Each packet, cut at each byte, with a length that fits.
    const cut = packets.flatMap((each, index) =>
      Array.from(each.subarray(2), (_, length) =>
        Buffer.concat(packets.with(index, packet(each[0], each.subarray(2, 2 + length)))),
      ),
    )
    for (const talks of [changed, cut]) {
      const sockets = talks.map((bytes) => new Raw(t, alpha.port, bytes).socket.end())
      await until(() => sockets.every(({ destroyed }) => destroyed), 'all have ended')
    }
    await until(() => alpha.counts().devices === 0, 'none is left')
    await t.notThrowsAsync(subscriber(t, alpha))
  })
