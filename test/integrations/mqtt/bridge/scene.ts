/**
 * What the tests of the bridge share: devices at a broker, and records of what a node gets and reports.
 */

import test, { type ExecutionContext } from 'ava'
import { connectAsync, type IClientOptions } from 'mqtt'
import type { Node } from '../../../../src/index.ts'
import { HANGS_MS, startMesh, until } from '../../../support/mesh.ts'
import { type Mosquitto, skipsWithoutMosquitto } from '../../../support/mosquitto.ts'

export function brokerTest(title: string, body: (t: ExecutionContext) => Promise<void>): void {
  test(title, async (t) => {
    t.timeout(3 * HANGS_MS)
    if (!skipsWithoutMosquitto(t)) await body(t)
  })
}

/** A mesh of one node. */
export async function lone(t: ExecutionContext, name = 'alpha'): Promise<Node> {
  const node = (await startMesh(t, [name]))[name]
  // A broker that ends before its bridge would cause a warning.
  reportsOf(node)
  return node
}

/** A client of the broker that hears all of the others, as lines "TOPIC PAYLOAD". */
export async function deviceAt(t: ExecutionContext, { url }: Mosquitto, options: IClientOptions = {}) {
  const properties = { receiveMaximum: 65_535 }
  const client = await connectAsync(url, { protocolVersion: 5, reconnectPeriod: 0, properties, ...options })
  t.teardown(() => client.end(true))
  const lines: string[] = []
  client.on('error', () => {}).on('message', (topic, payload) => lines.push(`${topic} ${payload}`))
  await client.subscribeAsync('#', { qos: 1, nl: true })
  const say = (topic: string, payload: string | Buffer, retain = false) =>
    client.publishAsync(topic, payload, { qos: 1, retain })
  return { client, lines, say }
}

/** The messages that come from a broker to this node from now on, as such lines. */
export async function heardBy(node: Node, filter = '#'): Promise<string[]> {
  const lines: string[] = []
  await node.subscribe(filter, (value, { topic, headers }) => {
    if (headers['zmqnet.bridge'] !== undefined) lines.push(`${topic} ${value ?? '(cleared)'}`)
  })
  return lines
}

/** The texts of the events of the bridges of this node. */
export function reportsOf(node: Node): string[] {
  const texts: string[] = []
  node.on('mqtt:bridge', ({ text }) => texts.push(text))
  return texts
}

export function count(lines: readonly string[], line: string): number {
  return lines.filter((each) => each === line).length
}

export async function has(lines: readonly string[], line: string, times = 1): Promise<void> {
  await until(() => count(lines, line) >= times, `${times} times "${line}"`).catch((error) => {
    throw new Error(`${error.message}; the last were ${lines.slice(-10).join(', ')}`)
  })
}

/** The retained values of a broker below v/, sorted. */
export async function valuesAt(t: ExecutionContext, broker: Mosquitto): Promise<string[]> {
  const { client, lines } = await deviceAt(t, broker)
  await client.unsubscribeAsync('#')
  await client.endAsync()
  return lines.filter((line) => line.startsWith('v/')).sort()
}

/** The same of a mesh. */
export async function valuesIn(node: Node, names: readonly string[]): Promise<string[]> {
  const values = await Promise.all(names.map((name) => node.retained(`v/${name}`, { as: 'text' })))
  return names
    .flatMap((name, index) => (values[index] === undefined ? [] : `v/${name} ${values[index]}`))
    .sort()
}
