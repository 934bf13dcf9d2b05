/**
 * 1,000 devices on three nodes retain "online", and have the retained will "offline". One node is killed, or
 * stopped. Half of its devices know a second address. A panel at each other node sees what is published.
 */

import { type Figure, figure, names, reported, type Workload, type World } from '../workload.ts'
import { type Devices, type Hub, hub, serveAll, until, withDevices } from './devices.ts'

const HUBS = names('hub', 3)
const LOST_HUB = 1
const DEVICES = 1000
const PATIENCE_MS = 60_000
/** Longer than the grace, so that false wills are seen too. */
const WATCH_MS = 14_000
const RETAIN = { qos: 1, retain: true } as const

type Fate = 'stays' | 'moves' | 'is lost'

interface Panel {
  readonly port: number
  readonly online: Set<string>
  /** When the first will of each topic came. */
  readonly wills: Map<string, number>
}

const topicOf = (id: number): string => `status/device-${id}`

function fateOf(id: number): Fate {
  if (id % HUBS.length !== LOST_HUB) return 'stays'
  return id % 2 === 0 ? 'moves' : 'is lost'
}

async function startPanel(world: World<Hub>, devices: Devices, port: number): Promise<Panel> {
  const panel: Panel = { port, online: new Set(), wills: new Map() }
  const client = await devices.connect([port])
  client.on('message', (topic, payload) => {
    if (`${payload}` === 'online') panel.online.add(topic)
    else if (!panel.wills.has(topic)) panel.wills.set(topic, world.now())
  })
  await client.subscribeAsync('status/#', { qos: 1 })
  return panel
}

async function startDevice(devices: Devices, id: number, ports: readonly number[]): Promise<void> {
  const topic = topicOf(id)
  const addresses = [ports[id % ports.length]]
  if (fateOf(id) === 'moves') addresses.push(ports[id % 4 === 0 ? 0 : 2])
  const will = { topic, payload: 'offline', ...RETAIN }
  const client = await devices.connect(addresses, { clientId: `device-${id}`, will })
  client.on('connect', () => client.publish(topic, 'online', RETAIN))
  await client.publishAsync(topic, 'online', RETAIN)
}

async function plan(world: World<Hub>, devices: Devices, isPlanned: boolean): Promise<Figure[]> {
  const ports = await serveAll(world, HUBS)
  const others = ports.filter((_, index) => index !== LOST_HUB)
  const panels = await Promise.all(others.map((port) => startPanel(world, devices, port)))
  const ids = Array.from({ length: DEVICES }, (_, id) => id)
  await Promise.all(ids.map((id) => startDevice(devices, id, ports)))
  await until(world, PATIENCE_MS, () => panels.every(({ online }) => online.size === DEVICES))
  const seenBefore = Math.min(...panels.map(({ online }) => online.size))
  for (const { online } of panels) online.clear()

  const endedAt = world.now()
  const ended = isPlanned ? world.stop(HUBS[LOST_HUB]) : world.kill([HUBS[LOST_HUB]])
  await Promise.all([ended, world.sleep(WATCH_MS)])
  const [stays, moves, lost] = ['stays', 'moves', 'is lost'].map((fate) =>
    ids.filter((id) => fateOf(id) === fate).map(topicOf),
  )
  const hasAll = ({ online, wills }: Panel): boolean =>
    moves.every((topic) => online.has(topic)) && lost.every((topic) => wills.has(topic))
  await until(world, PATIENCE_MS, () => panels.every(hasAll))
  const retained = await Promise.all(others.map((port) => devices.retained(port, 'status/#')))

  const hasWill = (topic: string): boolean => panels.some(({ wills }) => wills.has(topic))
  const isRetained = (value: string) => (topic: string) => retained.every((all) => all.get(topic) === value)
  const back = moves.filter((topic) => panels.every(({ online }) => online.has(topic)))
  const willsAt = lost.flatMap((topic) => panels.map(({ wills }) => wills.get(topic) ?? Infinity))
  const living = [...stays, ...moves]
  return [
    figure('seen online at first', seenBefore, ['exactly', DEVICES]),
    figure('came back at another node', back.length, ['exactly', moves.length]),
    figure('wills of those that came back', moves.filter(hasWill).length, ['exactly', 0]),
    figure('wills of those at other nodes', stays.filter(hasWill).length, ['exactly', 0]),
    figure('wills of the rest, at both panels', willsAt.filter(Number.isFinite).length, [
      'exactly',
      willsAt.length,
    ]),
    reported('ms until all wills of the rest', Math.max(...willsAt) - endedAt),
    figure('retained as online', living.filter(isRetained('online')).length, ['exactly', living.length]),
    figure('retained as offline', lost.filter(isRetained('offline')).length, ['exactly', lost.length]),
  ]
}

const common = { nodes: HUBS, seeds: 0, program: hub }

export const presence: readonly Workload<Hub>[] = [
  {
    ...common,
    name: 'presence/killed',
    plan: withDevices((world, devices) => plan(world, devices, false)),
  },
  {
    ...common,
    name: 'presence/stopped',
    plan: withDevices((world, devices) => plan(world, devices, true)),
  },
]
