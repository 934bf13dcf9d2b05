/** Subscriptions and MQTT endpoints in the metrics and on the live page, in the simulator. */

import test from 'ava'
import { createMetrics } from '../../../../src/integrations/http/monitor/metrics.ts'
import type { Mesh } from '../../../../src/monitor/mesh.ts'
import { MeshView } from '../../../../src/monitor/mesh-view.ts'
import { hostOf } from '../../../../src/node/host.ts'
import { farm } from '../../../support/farm.ts'

async function scene(t) {
  const { sim, web } = await farm(t, ['hall'], () => 1)
  const view = new MeshView(web)
  const look = async (now: number): Promise<Mesh> => {
    const json = view.json(now)
    await sim.run(200)
    return JSON.parse(String(await json))
  }
  const measure = async (metrics: () => Promise<string>): Promise<string[]> => {
    const text = metrics()
    await sim.run(200)
    return (await text).match(/(?<=^zmqnet_)(subscription|mqtt).*/gm) ?? []
  }
  return { sim, web, hall: sim.node('hall'), look, measure }
}

test('MeshView and the metrics count MQTT devices, and MeshView reports only recent drops and gaps', async (t) => {
  const { hall, look, measure } = await scene(t)
  const metrics = createMetrics(hall)
  t.deepEqual([(await look(0)).endpoints, await measure(metrics)], [[], []])
  const mqtt = { devices: 3, received: 10, sent: 20, refused: 1, dropped: 4, gaps: 0 }
  hostOf(hall).meter.add(() => ({ mqtt }))
  const labelsAt = async (now: number) => (await look(now)).findings.map(({ label }) => label)
  t.deepEqual((await look(10_000)).endpoints, [{ ...mqtt, member: 'hall', urls: [] }])
  t.deepEqual(await labelsAt(60_000), ['MQTT drops'])
  t.deepEqual(await labelsAt(200_000), [])
  mqtt.gaps += 1
  t.deepEqual(await labelsAt(400_000), ['MQTT gaps'])
  t.deepEqual(await measure(metrics), [
    ...['mqtt_devices 3', 'mqtt_messages_received_total 10', 'mqtt_messages_sent_total 20'],
    ...['mqtt_refused_total 1', 'mqtt_dropped_total 4', 'mqtt_gaps_total 1'],
  ])
})

test('the metrics show stuck subscriptions, and keep gap counters after a subscription ends', async (t) => {
  const { sim, web, hall, measure } = await scene(t)
  const [early, stop] = [createMetrics(hall), new AbortController()]
  void hall.subscribe('news', () => new Promise(() => {}))
  void hall.subscribe('old', () => {}, { onGap() {}, signal: stop.signal })
  await sim.run(500)
  for (const count of [1, 2, 3]) void web.publish('news', count)
  await sim.run(11_000)
  const stuck = (await measure(early)).join('\n')
  t.regex(
    stuck,
    /waiting_messages{filter="news"} 2$.*behind_seconds{filter="news"} 1[01]\b.*stuck{filter="news"} 1$/ms,
  )
  sim.partition(['hall'], ['web'])
  await sim.run(20_000)
  for (let count = 0; count < 5; count += 1) void web.publish('old', count, { keep: 1 })
  await sim.run(100_000)
  sim.heal()
  await sim.run(15_000)
  const late = createMetrics(hall)
  stop.abort()
  for (const metrics of [early, late])
    t.deepEqual(
      (await measure(metrics)).filter((line) => line.includes('"old"') && !line.includes('losses')),
      ['subscription_gaps_total{filter="old"} 1', 'subscription_missed_messages_total{filter="old"} 4'],
    )
})
