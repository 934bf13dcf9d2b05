/**
 * The MQTT encoding that the endpoint implements itself: packet lengths, which are checked before buffering,
 * and the packets written for every message (MQTT 3.1.1, sections 2.2 and 3.3 to 3.7).
 */

import type { Limits } from '../limits.ts'
import type { Delivery } from './message.ts'

export const CONNECT = 0x10
const PUBLISH = 0x30
export const PUBACK = 0x40
export const PUBREC = 0x50
export const PUBREL = 0x62
export const PUBCOMP = 0x70
export const SUBSCRIBE = 0x82
export const UNSUBSCRIBE = 0xa2
export const PINGRESP = Buffer.from([0xd0, 0])
/** CONNACK, SUBACK, UNSUBACK and PINGRESP. */
const SERVER_ONLY_TYPES = [2, 9, 11, 13]

/** The reason codes of MQTT 5 (section 2.4). */
export const REASON = {
  noSubscription: 0x11,
  unspecified: 0x80,
  malformed: 0x81,
  protocolError: 0x82,
  notAccepted: 0x83,
  notAuthorized: 0x87,
  shuttingDown: 0x8b,
  badAuthenticationMethod: 0x8c,
  keepAliveTimeout: 0x8d,
  takenOver: 0x8e,
  filterInvalid: 0x8f,
  unknownPacketId: 0x92,
  topicAliasInvalid: 0x94,
  packetTooLarge: 0x95,
  quotaExceeded: 0x97,
} as const

export function disconnection(reason: number): Buffer {
  return Buffer.of(0xe0, 2, reason, 0)
}

/** Returns the offset after the fixed header of a complete packet. */
export function bodyStart(packet: Buffer): number {
  let at = 1
  while ((packet[at] as number) >= 0x80) at += 1
  return at + 1
}

/** Only MQTT 5 has a `reason`. */
export function acknowledgement(type: number, id: number, reason?: number): Buffer {
  if (reason !== undefined) return Buffer.of(type, 3, id >> 8, id, reason)
  const bytes = Buffer.allocUnsafe(4)
  bytes[0] = type
  bytes[1] = 2
  bytes.writeUInt16BE(id, 2)
  return bytes
}

/** Encodes a PUBLISH without its payload. Only MQTT 5 has `properties`. */
export function publishHead(
  { message, qos, retain, isRepeated }: Delivery,
  id: number,
  properties?: Buffer,
): Buffer {
  const topicBytes = Buffer.byteLength(message.topic)
  const variableBytes = 2 + topicBytes + (qos > 0 ? 2 : 0) + (properties?.length ?? 0)
  let length = variableBytes + message.payload.length
  const lengthBytes = length < 2 ** 7 ? 1 : length < 2 ** 14 ? 2 : length < 2 ** 21 ? 3 : 4
  const head = Buffer.allocUnsafe(1 + lengthBytes + variableBytes)
  head[0] = PUBLISH | (isRepeated ? 8 : 0) | (qos << 1) | (retain ? 1 : 0)
  for (let at = 1; at <= lengthBytes; at += 1, length >>= 7)
    head[at] = (length & 0x7f) | (at < lengthBytes ? 0x80 : 0)
  head.writeUInt16BE(topicBytes, 1 + lengthBytes)
  head.write(message.topic, 3 + lengthBytes)
  if (qos > 0) head.writeUInt16BE(id, 3 + lengthBytes + topicBytes)
  properties?.copy(head, head.length - properties.length)
  return head
}

/** Finds the packet boundaries in the byte stream of one connection. */
export class PacketFramer {
  hasConnect = false
  /** Why the input was rejected, if it was. */
  fault: string | undefined
  reason: number = REASON.malformed
  readonly #limits: Pick<Limits, 'connectBytes' | 'packetBytes'>
  /** Bytes of the fixed header read so far; 0 between packets and within a body. */
  #headerBytes = 0
  #length = 0
  #bodyBytes = 0

  constructor(limits: Pick<Limits, 'connectBytes' | 'packetBytes'>) {
    this.#limits = limits
  }

  get isBetweenPackets(): boolean {
    return this.#headerBytes === 0 && this.#bodyBytes === 0
  }

  /** Scans to the end of the chunk, the end of a packet, or an error. Returns the bytes consumed. */
  scan(chunk: Uint8Array): number {
    let at = 0
    while (at < chunk.length) {
      if (this.#bodyBytes > 0) {
        const taken = Math.min(this.#bodyBytes, chunk.length - at)
        this.#bodyBytes -= taken
        at += taken
      } else {
        this.fault = this.#readHeader(chunk[at] as number)
        if (this.fault !== undefined) break
        at += 1
      }
      if (this.isBetweenPackets) {
        this.hasConnect = true
        break
      }
    }
    return at
  }

  #readHeader(byte: number): string | undefined {
    if (this.#headerBytes === 0) {
      this.#headerBytes = 1
      this.#length = 0
      if (this.hasConnect)
        return SERVER_ONLY_TYPES.includes(byte >> 4) ? 'a packet is one that only a server sends' : undefined
      if (byte === CONNECT) return undefined
      const hint = { 22: '; it seems to speak TLS', 71: '; it seems to speak HTTP or WebSocket' }[byte]
      return `its first packet is not CONNECT${hint ?? ''}`
    }
    this.#length += (byte & 0x7f) << (7 * (this.#headerBytes - 1))
    this.#headerBytes += 1
    if (byte >= 0x80)
      return this.#headerBytes > 4
        ? 'a packet is malformed: its length field has more than four bytes'
        : undefined
    this.#headerBytes = 0
    this.#bodyBytes = this.#length
    const limit = this.hasConnect ? this.#limits.packetBytes : this.#limits.connectBytes
    if (this.#length <= limit) return undefined
    this.reason = REASON.packetTooLarge
    return `a packet is too large: it declares ${this.#length} bytes, the limit is ${limit}`
  }
}
