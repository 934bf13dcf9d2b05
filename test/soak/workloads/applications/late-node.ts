/**
 * A node starts when 10,000 values are retained, and another one when there are 100,000. Each must get all,
 * and a value must cost about the same both times. They come from their publisher, or from a keeper after the
 * publisher was killed. The simulator has 100 and 1,000 values, no devices, and no costs.
 */

import type { MqttClient } from 'mqtt'
import type { TopicsForEndpoints } from '../../../../src/features/topics/api.ts'
import { type Figure, figure, type Place, type Workload, type World } from '../workload.ts'
import { type Devices, hub, until, withDevices } from './devices.ts'

const PATIENCE_MS = 60_000
/** A cost that grows with the square of the number would give 10. */
const MAX_RATIO = 1.5
const AT_A_TIME = 1000

type Role = 'keeper' | 'subscriber' | 'endpoint'

interface Arrival {
  /** Of the right values. */
  readonly count: number
  readonly ms: number
  /** Of the late node and the holder together. */
  readonly cpuMs: number
}

const topicOf = (index: number): string => `plant/line-${index % 100}/sensor-${index}`
const valueOn = (topic: string): string => `the value of ${topic}`

function program(place: Place) {
  const { node } = place
  return {
    ...hub(place),
    keep: () => node.keepFor('#'),
    cpuMs: () => (process.cpuUsage().user + process.cpuUsage().system) / 1000,
    async publish(from: number, total: number): Promise<void> {
      const write = (topic: string) => node.publish(topic, valueOn(topic), { retain: true, until: 'all' })
      for (let first = from; first < total; first += AT_A_TIME) {
        const length = Math.min(AT_A_TIME, total - first)
        await Promise.all(Array.from({ length }, (_, index) => write(topicOf(first + index))))
      }
    },
    /** No public method says what a keeper has itself: `retained` would ask the others. */
    async keeper(total: number): Promise<number> {
      const own: TopicsForEndpoints = node[Symbol.for('zmqnet.topics')]
      const has = (topic: string): boolean => [...own.values(topic)][0]?.value === valueOn(topic)
      let count = 0
      node.keepFor('#')
      await until(place, PATIENCE_MS, () => {
        while (count < total && has(topicOf(count))) count += 1
        return count === total
      })
      return count
    },
    async subscriber(total: number): Promise<number> {
      const got = new Set<string>()
      const take = (value: string, { topic }) => value === valueOn(topic) && got.add(topic)
      await node.subscribe('#', take, { retained: true })
      await until(place, PATIENCE_MS, () => got.size === total)
      return got.size
    },
  }
}

type Plant = ReturnType<typeof program>

async function throughDevice(
  world: World<Plant>,
  device: Promise<MqttClient>,
  total: number,
): Promise<number> {
  const got = new Set<string>()
  const client = await device
  client.on('message', (topic, payload) => `${payload}` === valueOn(topic) && got.add(topic))
  client.subscribe('#', { qos: 1 })
  await until(world, PATIENCE_MS, () => got.size === total || !client.connected)
  return got.size
}

/** The time begins when the node has joined, so that its start does not hide the cost of the values. */
async function arrive(
  world: World<Plant>,
  devices: Devices,
  { role, total }: { role: Role; total: number },
): Promise<Arrival> {
  const name = `${role}-${total}`
  const cpuMs = async (): Promise<number> =>
    (await world.ask(name, 'cpuMs')) + (await world.ask('office', 'cpuMs'))
  await world.start([name])
  await world.ask(name, 'ready')
  const [beforeMs, startedAt] = [await cpuMs(), world.now()]
  const count =
    role === 'endpoint'
      ? await throughDevice(world, devices.connect([await world.ask(name, 'serve', {})]), total)
      : await world.ask(name, role, total)
  const arrival = { count, ms: world.now() - startedAt, cpuMs: (await cpuMs()) - beforeMs }
  await world.stop(name)
  return arrival
}

async function plan(world: World<Plant>, devices: Devices, isGone: boolean): Promise<Figure[]> {
  const totals = world.isReal ? [10_000, 100_000] : [100, 1000]
  const roles: Role[] = world.isReal ? ['keeper', 'subscriber', 'endpoint'] : ['keeper', 'subscriber']
  const arrivals = new Map(roles.map((role): [Role, Arrival[]] => [role, []]))
  if (isGone) await world.ask('office', 'keep')
  for (const [index, total] of totals.entries()) {
    const publisher = isGone ? `publisher-${total}` : 'office'
    if (isGone) await world.start([publisher])
    await world.ask(publisher, 'ready')
    await world.ask(publisher, 'publish', totals[index - 1] ?? 0, total)
    if (isGone) world.kill([publisher])
    for (const role of roles) arrivals.get(role)?.push(await arrive(world, devices, { role, total }))
  }
  return [...arrivals].flatMap(([role, both]) => {
    const [few, many] = both
    const ratio = (what: string, key: 'ms' | 'cpuMs'): Figure => {
      const each = many[key] / totals[1] / (few[key] / totals[0])
      const result = figure(`${role}: ratio of ${what} for each`, each, ['at most', MAX_RATIO])
      return { ...result, value: `${result.value} (${Math.round(few[key])}, ${Math.round(many[key])} ms)` }
    }
    return [
      ...both.map(({ count }, index) => figure(`${role}: values`, count, ['exactly', totals[index]])),
      ...(world.isReal ? [ratio('time', 'ms'), ratio('CPU time', 'cpuMs')] : []),
    ]
  })
}

export const lateNode = [false, true].map(
  (isGone): Workload<Plant> => ({
    name: `late-node/publisher-${isGone ? 'gone' : 'stays'}`,
    nodes: ['office'],
    program,
    plan: withDevices((world, devices) => plan(world, devices, isGone)),
  }),
)
