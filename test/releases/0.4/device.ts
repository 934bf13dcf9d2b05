/** An MQTT device that needs only the URL of an endpoint, so that it fits each version. */

import type { ExecutionContext } from 'ava'
import { connect, type IClientOptions } from 'mqtt'
import { HANGS_MS, until, within } from '../../support/mesh.ts'

/** It listens before CONNACK, which the queue of a session follows at once. */
export async function connectDevice(t: ExecutionContext, { urls: [url] }, options: IClientOptions = {}) {
  const client = connect(url, { reconnectPeriod: 0, ...options })
  t.teardown(() => client.end(true))
  const packets = []
  client.on('message', (_topic, _payload, packet) => packets.push(packet))
  const connack = new Promise((resolve, reject) => client.once('connect', resolve).on('error', reject))
  const { sessionPresent } = await within(HANGS_MS, connack, 'CONNACK')
  /** All messages, as soon as there are so many. */
  const upTo = (count: number) => until(() => packets.length >= count && packets, `${count} messages`)
  return { client, sessionPresent, upTo }
}
