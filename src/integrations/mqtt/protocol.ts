/**
 * The conversation with one device: it hands each packet to the endpoint, and writes the answer.
 * docs/decisions/024-mqtt-packet.md says why no broker library does this.
 */

import type * as MqttPacket from 'mqtt-packet'
import { Decoder, UNKNOWN_VERSION } from './decoder.ts'
import type { Device, Hello } from './device.ts'
import type { Publication } from './intake.ts'
import { acknowledgement, PINGRESP, PUBCOMP, PUBREL } from './packets.ts'
import type { Session, SubscriptionOptions } from './session.ts'

/** The return codes of CONNACK. */
export const REFUSED = { version: 1, id: 2, unavailable: 3, password: 4, rights: 5 } as const
const SUBSCRIPTION_FAILED = 0x80
/** A broker that bridges in has its will here. No device could read it. */
const BRIDGE_STATE = '$SYS/broker/connection/'

export type Verdict = { readonly isPresent: boolean } | { readonly code: number; readonly text: string }

export interface Credentials {
  readonly name: string | undefined
  readonly password: Buffer | undefined
}

/** What the endpoint does for the packets of a device. */
export interface Conduct {
  admit(device: Device, credentials: Credentials): Promise<Verdict>
  /** CONNACK is sent. */
  ready(device: Device): void
  publish(device: Device, message: Publication): void
  /** Returns whether it is granted. */
  subscribe(device: Device, filter: string, options: SubscriptionOptions): boolean
  /** SUBACK is sent. */
  subscribed(device: Device, filter: string): void
  unsubscribe(device: Device, filter: string): void
  /** Reports why it is refused. CONNACK follows. */
  refuse(device: Device, text: string): void
  /** Ends the connection, and reports why. */
  fault(device: Device, text: string): void
  /** The connection has ended. It is not broken after DISCONNECT. */
  gone(device: Device, isBroken: boolean): void
}

export type Codec = Pick<typeof MqttPacket, 'parser' | 'generate'>

export class Conversation {
  readonly #device: Device
  readonly #conduct: Conduct
  readonly #codec: Codec
  readonly #decoder: Decoder

  constructor(device: Device, conduct: Conduct, codec: Codec) {
    this.#device = device
    this.#conduct = conduct
    this.#codec = codec
    this.#decoder = new Decoder(codec.parser())
  }

  onPacket(bytes: Buffer): void {
    const packet = this.#decoder.decode(bytes)
    const { session } = this.#device
    if (packet === UNKNOWN_VERSION) this.#refuse(REFUSED.version, 'it speaks an unknown version of MQTT')
    else if (typeof packet === 'string') this.#malformed(packet)
    else if (packet.cmd === 'connect') void this.#connect(packet)
    else if (session !== undefined) this.#follow(packet, session)
  }

  onEnd(): void {
    this.#conduct.gone(this.#device, true)
  }

  #follow(packet: MqttPacket.Packet, session: Session): void {
    const device = this.#device
    const id = packet.messageId as number
    switch (packet.cmd) {
      case 'publish':
        this.#conduct.publish(device, packet as Publication)
        break
      case 'puback':
      case 'pubrec':
      case 'pubcomp':
        this.#acknowledged(packet, session)
        break
      case 'pubrel':
        session.unreleased.delete(id)
        device.wire.write(acknowledgement(PUBCOMP, id))
        break
      case 'subscribe':
        device.afterItsMessages(() => this.#subscribe(packet))
        break
      case 'unsubscribe':
        for (const filter of packet.unsubscriptions) this.#conduct.unsubscribe(device, filter)
        this.#write({ cmd: 'unsuback', messageId: id, granted: [] })
        break
      case 'pingreq':
        device.wire.write(PINGRESP)
        break
      case 'disconnect':
        this.#conduct.gone(device, false)
        break
      default:
        this.#malformed(`${packet.cmd.toUpperCase()} is not expected`)
    }
  }

  async #connect(packet: MqttPacket.IConnectPacket): Promise<void> {
    const device = this.#device
    device.wire.pause()
    device.hello = helloOf(packet)
    if (device.hello.version === 5) {
      device.wire.write(NOT_VERSION_5)
      this.#conduct.fault(device, VERSION_5)
      return
    }
    const verdict = await this.#conduct
      .admit(device, { name: packet.username, password: packet.password })
      .catch((error: Error) => ({ code: REFUSED.unavailable, text: error.message }))
    if ('code' in verdict) {
      this.#refuse(verdict.code, verdict.text)
      return
    }
    // MQTT 3.1 has no such flag.
    const sessionPresent = verdict.isPresent && device.hello.version > 3
    this.#write({ cmd: 'connack', returnCode: 0, sessionPresent })
    this.#conduct.ready(device)
  }

  #refuse(code: number, text: string): void {
    this.#conduct.refuse(this.#device, text)
    this.#write({ cmd: 'connack', returnCode: code, sessionPresent: false })
    this.#device.wire.close()
  }

  #acknowledged({ cmd, messageId: id = 0 }: MqttPacket.Packet, session: Session): void {
    const awaited = session.awaited(id)
    // PUBREC may come again when PUBREL was lost.
    if (awaited !== undefined && awaited !== cmd && !(cmd === 'pubrec' && awaited === 'pubcomp'))
      this.#malformed(`it is ${cmd.toUpperCase()} in place of ${awaited.toUpperCase()}`)
    else if (cmd === 'pubrec') {
      session.received(id)
      this.#device.wire.write(acknowledgement(PUBREL, id))
    } else session.acknowledged(id)
  }

  #subscribe({ subscriptions, messageId = 0 }: MqttPacket.ISubscribePacket): void {
    const [device, conduct] = [this.#device, this.#conduct]
    const granted = subscriptions.map(({ topic, qos, nl = false, rap = false }) =>
      conduct.subscribe(device, topic, { qos, noLocal: nl, keepsRetain: rap }) ? qos : SUBSCRIPTION_FAILED,
    )
    this.#write({ cmd: 'suback', messageId, granted })
    for (const [index, { topic }] of subscriptions.entries())
      if (granted[index] !== SUBSCRIPTION_FAILED) conduct.subscribed(device, topic)
  }

  #malformed(text: string): void {
    this.#conduct.fault(this.#device, `a packet is malformed or not allowed: ${text}`)
  }

  #write(packet: MqttPacket.Packet): void {
    this.#device.wire.write(this.#codec.generate(packet))
  }
}

/** MQTT 5, section 3.2.2.2: CONNACK with "Unsupported Protocol Version". */
const NOT_VERSION_5 = Buffer.from([0x20, 3, 0, 0x84, 0])
const VERSION_5 =
  'it speaks MQTT 5, and the endpoint only 3.1 and 3.1.1; set its version, or keep its broker and ' +
  'use the bridge (bridgeMqtt, --mqtt-bridge)'

function helloOf(packet: MqttPacket.IConnectPacket): Hello {
  const { clientId: id, protocolVersion: version = 4, clean = true, keepalive = 0 } = packet
  const will = packet.will?.topic.startsWith(BRIDGE_STATE)
    ? undefined
    : (packet.will as Publication | undefined)
  return { id, version, isClean: clean, keepAliveMs: keepalive * 1000, will }
}
