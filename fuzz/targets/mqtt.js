/** The bytes that an MQTT device sends, in versions 3.1, 3.1.1 and 5. */

import assert from 'node:assert'
import mqttPacket from 'mqtt-packet'
import { PacketDecoder } from '../../dist/src/integrations/mqtt/codec/decoder.js'
import { PacketFramer, publishHead } from '../../dist/src/integrations/mqtt/codec/packets.js'
import {
  EXPIRY_HEADER,
  propertiesOf,
  propertyBlock,
} from '../../dist/src/integrations/mqtt/codec/properties.js'
import { cutIntoChunks } from '../input.js'

const LIMITS = { connectBytes: 1000, packetBytes: 4000 }
const MESSAGE_PROPERTIES = {
  ...{ payloadFormatIndicator: true, messageExpiryInterval: 60, contentType: 'text/plain' },
  ...{ responseTopic: 'replies', correlationData: Buffer.of(1, 2), userProperties: { unit: ['C', 'K'] } },
}

export const parser = ['decoder', 'packets', 'properties'].map((name) => `integrations/mqtt/codec/${name}.ts`)
export const libraries = ['mqtt-packet']
export const maxBytes = 5000

export function seeds() {
  const will = { topic: 'gone', payload: 'x', properties: { ...MESSAGE_PROPERTIES, willDelayInterval: 5 } }
  const login = { username: 'ada', password: Buffer.from('secret'), properties: { receiveMaximum: 9 } }
  const publish = { cmd: 'publish', topic: 'room/1', payload: '21', messageId: 1 }
  const packets = [
    { ...publish, qos: 0 },
    { ...publish, qos: 2, properties: { ...MESSAGE_PROPERTIES, topicAlias: 1 } },
    { cmd: 'subscribe', messageId: 2, subscriptions: [{ topic: 'room/+/#', qos: 1 }] },
    { cmd: 'unsubscribe', messageId: 3, unsubscriptions: ['$share/g/room'] },
    ...['puback', 'pubrec', 'pubrel', 'pubcomp'].map((cmd) => ({ cmd, messageId: 4, reasonCode: 0 })),
    { cmd: 'pingreq' },
    { cmd: 'disconnect', reasonCode: 0, properties: { sessionExpiryInterval: 1 } },
  ]
  return [3, 4, 5].flatMap((version) => [
    encodeConnect(version, { will, ...login }),
    ...packets.map((packet) =>
      Buffer.concat([encodeConnect(version), mqttPacket.generate(packet, { protocolVersion: version })]),
    ),
  ])
}

export function fuzz(bytes) {
  const results = read([Buffer.from(bytes)])
  assert.deepStrictEqual(read(cutIntoChunks(bytes)), results)
  for (const packet of results) {
    // The decoder also turns an error of the runtime into its result, but that is no reason to give a user.
    if (typeof packet === 'string') assert.doesNotMatch(packet, /^$|undefined|out of range|outside buffer/)
    else checkPacket(packet, results[0].protocolVersion)
  }
}

function encodeConnect(protocolVersion, fields) {
  const protocolId = protocolVersion === 3 ? 'MQIsdp' : 'MQTT'
  return mqttPacket.generate({ cmd: 'connect', clientId: 'lamp', protocolId, protocolVersion, ...fields })
}

/** Returns the packets of a connection, followed by the reason for its end, if there is one. */
function read(chunks) {
  const [framer, decoder] = [new PacketFramer(LIMITS), new PacketDecoder(mqttPacket.parser())]
  const [results, fragments] = [[], []]
  for (let chunk of chunks) {
    while (chunk.length > 0) {
      const length = framer.scan(chunk)
      if (framer.fault !== undefined) return [...results, framer.fault]
      fragments.push(chunk.subarray(0, length))
      chunk = chunk.subarray(length)
      if (framer.isBetweenPackets) results.push(decoder.decode(Buffer.concat(fragments.splice(0))))
      if (typeof results.at(-1) === 'string') return results
    }
  }
  return results
}

function checkPacket(packet, version) {
  const { cmd, qos, messageId = 1, will, subscriptions = [], unsubscriptions = [] } = packet
  assert(qos <= 2 && messageId >= 1 && messageId <= 65_535 && packet.length <= LIMITS.packetBytes)
  assert([3, 4, 5].includes(version))
  for (const filter of [...subscriptions.map(({ topic }) => topic), ...unsubscriptions]) {
    const levels = filter.split('/')
    assert(
      levels.every(
        (level, at) => /^([^+#\0]*|\+)$/.test(level) || (level === '#' && at === levels.length - 1),
      ),
    )
  }
  for (const subscription of subscriptions) assert(subscription.qos <= 2)
  if (will !== undefined) assert(will.qos <= 2 && will.topic !== '' && Buffer.isBuffer(will.payload))
  if (cmd === 'publish') checkRoundTrip(packet, version)
}

/** What the endpoint writes for a subscriber is the message that it has read. */
function checkRoundTrip({ topic, payload, qos, retain, dup, messageId, headers }, version) {
  const { bytes, expiryMs } = propertiesOf(headers ?? {})
  const properties = version === 5 ? propertyBlock(bytes, [], expiryMs) : undefined
  const head = publishHead(
    { message: { topic, payload }, qos, retain, isRepeated: dup },
    messageId,
    properties,
  )
  const decoder = new PacketDecoder(mqttPacket.parser())
  decoder.decode(encodeConnect(version))
  const again = decoder.decode(Buffer.concat([head, payload]))
  const expected = { ...headers }
  // An interval of 0 counts as none.
  if (expected[EXPIRY_HEADER] === '0') delete expected[EXPIRY_HEADER]
  assert.deepStrictEqual(
    [again.topic, again.payload, again.qos, again.retain, again.messageId, { ...again.headers }],
    [topic, payload, qos, retain, messageId, expected],
  )
}
