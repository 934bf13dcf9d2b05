/** Nodes and MQTT devices for tests with the build of any commit, and what those tests send and wait for. */

import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { connect, type IClientOptions } from 'mqtt'
import { HANGS_MS, local, until, within } from './mesh.ts'

export const BODY = { at: new Date(1e12), bytes: Buffer.from('ab'), list: [1.5, null, 'größer'] }
export const PATIENT = { wait: HANGS_MS, timeout: HANGS_MS }
export const WAIT = { deadline: HANGS_MS }
const POLL_MS = 20

/** Asks the mesh until it gives true. */
export async function eventually(ask) {
  for (const giveUpAt = performance.now() + HANGS_MS; !(await ask()); await pause(POLL_MS))
    if (performance.now() > giveUpAt) throw new Error(`Not so in time: ${ask}`)
}

export async function start(t, { library }, options) {
  const node = await library.createNode({ name: 'alpha', bind: local(0), seeds: [], ...options })
  t.teardown(() => node.close({ drain: 0 }))
  return node
}

export async function all(items, count = Number.POSITIVE_INFINITY) {
  const list = []
  for await (const item of items) if (list.push(item) === count) break
  return list
}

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
