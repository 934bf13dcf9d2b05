/**
 * Devices publish with QoS 1 at a steady rate, while their node or that of their subscribers is frozen for
 * 5 s. What was acknowledged must reach every subscriber, also the one at a third node.
 */

import { type Figure, figure, names, type Workload, type World } from '../workload.ts'
import { type Devices, type Hub, hub, serveAll, until, withDevices } from './devices.ts'

const HUBS = ['bystander', 'publishers', 'subscribers']
const METERS = names('meter', 10)
/** Each meter publishes once in each step, which makes 1,000 messages a second. */
const STEP_MS = 10
const [BEFORE_MS, FROZEN_MS, AFTER_MS] = [2000, 5000, 3000]
const STEPS = (BEFORE_MS + FROZEN_MS + AFTER_MS) / STEP_MS
const CATCH_UP_MS = 20_000

async function startReader(devices: Devices, port: number) {
  const reader = { got: new Set<string>(), disordered: 0 }
  const last = new Map<string, number>()
  const client = await devices.connect([port])
  client.on('message', (topic, payload) => {
    const step = Number(`${payload}`)
    // QoS 1 may repeat a message.
    if (reader.got.has(`${topic} ${step}`)) return
    if (step < (last.get(topic) ?? 0)) reader.disordered += 1
    last.set(topic, step)
    reader.got.add(`${topic} ${step}`)
  })
  await client.subscribeAsync('power/#', { qos: 1 })
  return reader
}

async function plan(world: World<Hub>, devices: Devices, frozen: string): Promise<Figure[]> {
  const [bystander, publishers, subscribers] = await serveAll(world, HUBS)
  const readers = await Promise.all(
    [subscribers, subscribers, bystander].map((port) => startReader(devices, port)),
  )
  const meters = await Promise.all(METERS.map((clientId) => devices.connect([publishers], { clientId })))
  const acknowledged: string[] = []
  const publish = async (): Promise<void> => {
    const startedAt = world.now()
    for (let step = 1; step <= STEPS; step += 1) {
      for (const meter of meters) {
        const topic = `power/${meter.options.clientId}`
        meter.publish(topic, `${step}`, { qos: 1 }, (error) => error || acknowledged.push(`${topic} ${step}`))
      }
      const aheadMs = startedAt + step * STEP_MS - world.now()
      if (aheadMs > 0) await world.sleep(aheadMs)
    }
  }
  await Promise.all([publish(), world.sleep(BEFORE_MS).then(() => world.freeze(frozen, FROZEN_MS))])
  const total = STEPS * METERS.length
  const hasAll = (): boolean =>
    acknowledged.length === total && readers.every(({ got }) => got.size === total)
  await until(world, CATCH_UP_MS, hasAll)
  const lost = acknowledged.filter((message) => readers.some(({ got }) => !got.has(message)))
  const disordered = readers.reduce((sum, reader) => sum + reader.disordered, 0)
  return [
    figure('acknowledged', acknowledged.length, ['exactly', total]),
    figure('acknowledged, but lost', lost.length, ['exactly', 0]),
    figure('out of order', disordered, ['exactly', 0]),
  ]
}

export const frozenHub = ['subscribers', 'publishers'].map(
  (frozen): Workload<Hub> => ({
    name: `frozen-hub/${frozen}`,
    nodes: HUBS,
    seeds: 0,
    program: hub,
    plan: withDevices((world, devices) => plan(world, devices, frozen)),
  }),
)
