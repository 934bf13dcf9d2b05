/**
 * Endpoints and devices for tests: MQTT.js, a raw socket that sends any bytes, and a node with an endpoint in
 * a process that can be killed or frozen.
 */

import { connect, type Socket } from 'node:net'
import type { ExecutionContext } from 'ava'
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt'
import type { Node, NodeOptions } from '../../../src/index.ts'
import { EndpointLifecycle } from '../../../src/integrations/mqtt/endpoint.ts'
import { LIMITS, type Limits } from '../../../src/integrations/mqtt/limits.ts'
import { settingsOf } from '../../../src/integrations/mqtt/options.ts'
import type { MqttEndpoint, MqttOptions } from '../../../src/integrations/mqtt/server.ts'
import { hostOf } from '../../../src/node/host.ts'
import { startScript } from '../../support/child.ts'
import { HANGS_MS, LogLines, peersOf, startNode, until } from '../../support/mesh.ts'
import { noteProgress } from '../../support/steady-clock.ts'

export type Options = MqttOptions & { readonly limits?: Partial<Limits> }

export interface Served extends MqttEndpoint {
  readonly node: Node
  /** What the endpoint has refused and dropped, without the limits of the log. */
  readonly reasons: string[]
  counts(): Record<string, number>
  reason(pattern: RegExp): Promise<string>
}

export async function serve(node: Node, { limits, ...options }: Options = {}): Promise<Served> {
  const host = hostOf(node)
  const reasons: string[] = []
  for (const kind of ['mqtt:refused', 'mqtt:dropped'] as const)
    node.on(kind, ({ text }) => reasons.push(text))
  const settings = settingsOf(options.listen ? options : { port: 0, ...options })
  const all = { ...LIMITS, meetMs: 0, ...limits }
  const endpoint = await new EndpointLifecycle(host, node, { ...settings, limits: all }).start()
  return {
    ...endpoint,
    node,
    reasons,
    counts: () => host.meter.figures().mqtt,
    reason: (pattern) => until(() => reasons.find((text) => pattern.test(text)), `a reason like ${pattern}`),
  }
}

export async function oneEndpoint(
  t: ExecutionContext,
  options?: Options,
): Promise<Served & { log: LogLines }> {
  const log = new LogLines()
  const node = await startNode(t, { name: 'alpha', peers: await peersOf(['alpha']), log })
  return { ...(await serve(node, options)), log }
}

export async function twoEndpoints(t: ExecutionContext, options?: Options): Promise<Served[]> {
  const peers = await peersOf(['alpha', 'bravo'])
  const nodes = await Promise.all(peers.peers.map(({ name }) => startNode(t, { name, peers })))
  return await serveAll(nodes, options)
}

/** Resolves when each knows the endpoints of the others. */
export async function serveAll(nodes: readonly Node[], options?: Options): Promise<Served[]> {
  await Promise.all(nodes.map((node) => node.ready(HANGS_MS)))
  const served = await Promise.all(nodes.map((node) => serve(node, options)))
  for (const node of nodes) await knowsEndpoints(node, nodes.length - 1)
  return served
}

export function knowsEndpoints(node: Node, count: number): Promise<unknown> {
  const known = () => node.peers().filter(({ announced }) => announced['zmqnet.mqtt'] !== undefined)
  return until(() => known().length === count, 'the cards have the endpoints')
}

export interface Device {
  readonly client: MqttClient
  readonly isPresent: boolean
  /** "TOPIC PAYLOAD qQOS", and " retained". */
  readonly lines: string[]
  got(count: number): Promise<string[]>
  closed(): Promise<unknown>
}

export async function device(
  t: ExecutionContext,
  { urls: [url] }: Pick<MqttEndpoint, 'urls'>,
  options: IClientOptions = {},
): Promise<Device> {
  const lines: string[] = []
  const client = await connectAsync(url, { reconnectPeriod: 0, ...options }, false)
  t.teardown(() => client.end(true))
  client.on('error', () => {})
  client.on('message', noteProgress)
  client.on('message', (topic, payload, { qos, retain }) =>
    lines.push(`${topic} ${payload} q${qos}${retain ? ' retained' : ''}`),
  )
  return {
    client,
    lines,
    isPresent: Reflect.get(client, 'connackPacket').sessionPresent,
    got: (count) => until(() => lines.length >= count && lines, `${count} messages have come`),
    closed: () => until(() => !client.connected, 'the device is disconnected'),
  }
}

export async function subscriber(
  t: ExecutionContext,
  endpoint: Pick<MqttEndpoint, 'urls'>,
  { filter = '#', qos = 1, ...options }: IClientOptions & { filter?: string; qos?: 0 | 1 | 2 } = {},
): Promise<Device> {
  const made = await device(t, endpoint, options)
  await made.client.subscribeAsync(filter, { qos })
  return made
}

export function willOf(id: string): IClientOptions {
  return {
    clientId: id,
    will: { topic: `status/${id}`, payload: Buffer.from('offline'), qos: 1, retain: true },
  }
}

type Part = string | readonly number[] | Buffer

/** A string gets its length in front. */
export function packet(type: number, ...parts: readonly Part[]): Buffer {
  const bytesOf = (part: Part): Buffer => {
    const bytes = Buffer.from(part as string)
    return typeof part === 'string' ? Buffer.from([bytes.length >> 8, bytes.length, ...bytes]) : bytes
  }
  const body = Buffer.concat(parts.map(bytesOf))
  const length: number[] = []
  for (let rest = body.length; length.length === 0 || rest > 0; rest >>= 7)
    length.push((rest & 0x7f) | (rest > 0x7f ? 0x80 : 0))
  return Buffer.concat([Buffer.from([type, ...length]), body])
}

export function hello(id: string, { isClean = true, keepAlive = 0 } = {}): Buffer {
  return packet(0x10, 'MQTT', [4, isClean ? 2 : 0, 0, keepAlive], id)
}

export class Raw {
  readonly socket: Socket
  /** All that has come, in hex. */
  hex = ''

  constructor(t: ExecutionContext, port: number, ...packets: readonly Buffer[]) {
    this.socket = connect({ port, host: '127.0.0.1' }).on('error', () => {})
    this.socket.on('data', (chunk) => {
      this.hex += chunk.toString('hex')
    })
    this.send(...packets)
    t.teardown(() => void this.socket.destroy())
  }

  send(...packets: readonly Buffer[]): void {
    this.socket.write(Buffer.concat(packets))
  }

  has(hex: string): Promise<unknown> {
    return until(() => this.hex.includes(hex), `the bytes ${hex} have come`)
  }

  closed(): Promise<unknown> {
    return until(() => this.socket.destroyed, 'the socket is closed')
  }
}

/** A node with an endpoint, from the bundles. */
export async function endpointProcess(t: ExecutionContext, options: NodeOptions) {
  const child = startScript(t, new URL('./endpoint-process.js', import.meta.url), [JSON.stringify(options)])
  const { port, urls } = await child.message<Pick<MqttEndpoint, 'port' | 'urls'>>()
  const kill = () => child.end()
  return { port, urls, kill, freeze: () => child.kill('SIGSTOP'), continue: () => child.kill('SIGCONT') }
}
