/**
 * Reads the packets of one connection with mqtt-packet, and adds the checks that it leaves out. It gets one
 * whole packet at a time, because the parser would read beyond the end of one that is too short.
 */

import type { IConnectPacket, Packet, Parser } from 'mqtt-packet'
import { bodyStart, CONNECT, PUBREL, SUBSCRIBE, UNSUBSCRIBE } from './packets.ts'

export const UNKNOWN_VERSION = 'Invalid protocol version'
const DUP = 8
/** What a decoder of UTF-8 makes of other bytes. */
const NOT_UTF8 = '\ufffd'
const BAD_FILTER = /^$|\0|#.|[^/][+#]|\+[^/]/s

export class Decoder {
  readonly #parser: Parser
  #version: number | undefined
  #result: Packet | string | undefined

  constructor(parser: Parser) {
    this.#parser = parser
    const note = (result: Packet | string): void => {
      this.#result ??= result
    }
    parser.on('packet', note).on('error', ({ message }: Error) => note(message))
  }

  /** Returns the packet, or why it is malformed. */
  decode(bytes: Buffer): Packet | string {
    const type = bytes[0] as number
    if (type === CONNECT && this.#version !== undefined) return 'it is a second CONNECT'
    // Only MQTT 3.1 marks these when it repeats them.
    if (this.#version === 3 && [PUBREL, SUBSCRIBE, UNSUBSCRIBE].includes(type ^ DUP)) bytes[0] = type ^ DUP
    const packet = this.#parse(bytes)
    if (typeof packet === 'string') return packet
    if (packet.cmd !== 'connect') return faultOf(packet, this.#version as number) ?? packet
    this.#version = packet.protocolVersion
    if (packet.clientId.includes(NOT_UTF8)) packet.clientId = foreignIdOf(bytes)
    return connectFault(packet) ?? packet
  }

  #parse(bytes: Buffer): Packet | string {
    this.#result = undefined
    try {
      this.#parser.parse(bytes)
    } catch (error) {
      return (error as Error).message
    }
    return this.#result ?? 'it is incomplete'
  }
}

/** Old firmware has ids in Latin-1. The mark at the end keeps them apart from each id in UTF-8. */
function foreignIdOf(connect: Buffer): string {
  const name = bodyStart(connect)
  const id = name + 2 + connect.readUInt16BE(name) + 4
  return connect.toString('latin1', id + 2, id + 2 + connect.readUInt16BE(id)) + NOT_UTF8
}

function connectFault({ clientId, username = '', will }: IConnectPacket): string | undefined {
  if (clientId.includes('\0')) return 'its client id has a null character'
  if (/[\0\ufffd]/.test(username)) return 'its user name has a null character, or is not UTF-8'
  return (will?.qos ?? 0) > 2 ? 'its will has QoS 3' : undefined
}

function faultOf(packet: Packet, version: number): string | undefined {
  if (packet.messageId === 0) return 'its id is 0'
  if (packet.messageId === -1) return 'it has no id'
  switch (packet.cmd) {
    case 'publish':
      return packet.dup && packet.qos === 0 && version > 3 ? 'it has QoS 0 and the flag DUP' : undefined
    case 'subscribe':
      return filtersFault(packet.subscriptions.map(({ topic }) => topic))
    case 'unsubscribe':
      return filtersFault(packet.unsubscriptions)
    default:
      return packet.length === (packet.messageId === undefined ? 0 : 2) ? undefined : 'it is too long'
  }
}

function filtersFault(filters: readonly string[]): string | undefined {
  if (filters.length === 0) return 'it has no filter'
  if (!filters.some((filter) => BAD_FILTER.test(filter))) return undefined
  return 'a filter is empty, or has a null character or a wildcard in a wrong place'
}
