/** Nodes for several endpoints, and a device with a lasting session that sleeps and wakes. */

import { connect } from 'mqtt'
import { HANDOVER } from '../../../../src/integrations/mqtt/cluster/handover/pages.ts'
import { hostOf } from '../../../../src/node/host.ts'
import { HANGS_MS, peersOf, startNode, until, within } from '../../../support/mesh.ts'
import { subscriber } from '../endpoint-scene.ts'

export const VALVE = { clientId: 'valve', clean: false }

export async function nodesOf(t, names = ['alpha', 'bravo', 'charlie']) {
  const peers = await peersOf(names)
  const nodes = await Promise.all(names.map((name) => startNode(t, { name, peers })))
  await Promise.all(nodes.map((node) => node.ready(HANGS_MS)))
  return nodes
}

export async function sleeper(t, at, options = {}) {
  await (await subscriber(t, at, { ...VALVE, ...options })).client.endAsync()
  await until(() => at.counts().devices === 0, 'it has left')
}

/** It listens before CONNACK, which the queue follows at once. */
export async function wake(t, { urls: [url] }, options = {}) {
  const client = connect(url, { reconnectPeriod: 0, ...VALVE, ...options })
  t.teardown(() => client.end(true))
  const packets = []
  client.on('error', () => {}).on('message', (_topic, _payload, each) => packets.push(each))
  const connected = new Promise((resolve) => client.once('connect', resolve))
  const { sessionPresent } = await within(HANGS_MS, connected, 'CONNACK')
  const upTo = async (last) => {
    await until(() => packets.some(({ payload }) => `${payload}` === last), `"${last}" has come`)
    return packets.map(({ payload }) => `${payload}`)
  }
  return { client, packets, upTo, isPresent: sessionPresent }
}

/** `around` gets the step of each page that the node sends, and a function that sends it. */
export function aroundPages({ node }, around) {
  const host = hostOf(node)
  const call = host.call.bind(host)
  host.call = (verb, body, options) =>
    verb === HANDOVER ? around(body.step, () => call(verb, body, options)) : call(verb, body, options)
}
