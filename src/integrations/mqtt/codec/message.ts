/**
 * A message on its way to devices, and how QoS and payloads cross between MQTT and the mesh (Q2).
 */

import type { About, EndpointAbout } from '../../../features/topics/api.ts'
import { payloadOf } from './payload.ts'
import { propertiesOf } from './properties.ts'

export type Qos = 0 | 1 | 2

/** A message without this header counts as QoS 1, as those of programs do. */
const QOS_HEADER = 'mqtt-qos'
export const QOS_HEADERS = [
  Object.freeze({ [QOS_HEADER]: '0' }),
  undefined,
  Object.freeze({ [QOS_HEADER]: '2' }),
] as const

/** The mark of a session that does not want its own messages back. */
export const SENDER_HEADER = 'mqtt-sender'

/** All sessions that get a message share this object. */
export interface Message extends Pick<About, 'topic' | 'from' | 'incarnation' | 'seq'> {
  payload: Uint8Array
  readonly qos: Qos
  /** Whether it was published with `retain`. */
  readonly isRetained: boolean
  /** A retained value that comes late. */
  readonly isOld: boolean
  readonly replaces?: EndpointAbout['replaces']
  readonly sender: string | undefined
  /** For devices of MQTT 5. */
  readonly properties: Buffer
  /** On the clock of `performance`. */
  readonly expiresAt: number | undefined
  /** How many sessions keep it. */
  holders: number
}

/** What became of a message of a group at a device. One that is `returned` goes to another member. */
export type Outcome = 'done' | 'returned' | 'failed'

/** A message as one session gets it. */
export interface Delivery {
  readonly message: Message
  readonly qos: Qos
  readonly retain: boolean
  /** The identifiers of the subscriptions that it matches. */
  readonly ids: readonly number[]
  isRepeated?: boolean
  /** With QoS 2: the device has it, and only PUBREL may be repeated. */
  isReceived?: boolean
  /** Only a message of a shared subscription has it. It is called once. */
  readonly settle?: (outcome: Outcome) => void
}

export function hasExpired({ expiresAt }: Message): boolean {
  return expiresAt !== undefined && expiresAt <= performance.now()
}

/** Most messages have the very headers of the one before. */
let last = { headers: {}, ...propertiesOf({}) }

/** Throws for a value that JSON cannot express. */
export function messageOf(value: unknown, about: EndpointAbout): Message {
  const { topic, from, incarnation, seq, headers, retained, replayed, replaces, ageMs, expiresInMs } = about
  if (headers !== last.headers) last = { headers, ...propertiesOf(headers) }
  const leftMs = Math.min(expiresInMs ?? Infinity, (last.expiryMs ?? Infinity) - ageMs)
  const given = headers[QOS_HEADER]
  const qos = given === '0' ? 0 : given === '2' ? 2 : 1
  return {
    topic,
    from,
    incarnation,
    seq,
    payload: payloadOf(value),
    qos,
    isRetained: retained === true,
    isOld: replayed === true,
    replaces,
    sender: headers[SENDER_HEADER],
    properties: last.bytes,
    expiresAt: leftMs === Infinity ? undefined : performance.now() + leftMs,
    holders: 0,
  }
}
