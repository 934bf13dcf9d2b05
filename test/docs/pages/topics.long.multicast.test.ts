/** The code of the guide to topics does what the guide says. */

import test, { type ExecutionContext } from 'ava'
import type { PublishOptions } from '../../../src/index.ts'
import { HANGS_MS, temporaryFolder } from '../../support/mesh.ts'
import { evaluate, libraryFor, testPage } from '../page.ts'

async function home(t: ExecutionContext) {
  const { createNode } = libraryFor(t)
  const sensor = await createNode({ name: 'sensor', network: 'home' })
  const panel = await createNode({ name: 'panel', network: 'home', stateDir: temporaryFolder(t) })
  await panel.ready(HANGS_MS)
  return { sensor, panel }
}

/** A line of `console.log(value, about)` as the value and the topic. */
const short = (line: string): string => line.replace(/\{.*topic: '([^']*)'.*/s, '$1')

testPage('docs/guides/topics.md', {
  '+ is one level': async (t, code) => {
    const scene = await home(t)
    const { printed } = await evaluate(t, code, scene)
    await scene.sensor.publish('site', 1)
    await scene.sensor.publish('site/hall/temperature', 2)
    const lines = (await printed.first(3)).map(short)
    t.deepEqual(lines.sort(), ['1 site', '2 site/hall/temperature', '2 site/hall/temperature'])
  },
  'for await': async (t, code) => {
    const { sensor, panel } = await home(t)
    const subscribe = async (filter: string) => {
      const subscription = await panel.subscribe(filter)
      for (const state of ['shut', 'open', 'shut']) await sensor.publish('site/door', state)
      return subscription
    }
    const { printed } = await evaluate(t, code, { panel: { subscribe } })
    t.deepEqual(printed.lines, ['site/door shut', 'site/door open'])
  },
  'panel.retained(': async (t, code) => {
    const scene = await home(t)
    const { printed } = await evaluate(t, code, scene)
    await printed.first(2)
    await scene.sensor.publish('site/door', undefined, { retain: true })
    t.deepEqual((await printed.first(3)).map(short), ['open', 'open site/door', 'undefined site/door'])
    t.is(await scene.panel.retained('site/door'), undefined)
  },
  'persist: true': async (t, code) => {
    const { createNode } = libraryFor(t)
    const options = { name: 'panel', network: 'home', stateDir: temporaryFolder(t) }
    const sensor = await createNode({ name: 'sensor', network: 'home' })
    const panel = await createNode(options)
    await panel.ready(HANGS_MS)
    await evaluate(t, code, { sensor, panel })
    await Promise.all([sensor.close(), panel.close()])
    const restarted = await createNode(options)
    restarted.keepFor('site/#', { persist: true })
    t.is(await restarted.retained('site/door'), 'shut')
  },
  'history: 10': async (t, code) => {
    const scene = await home(t)
    // At another node, a subscription may begin a round trip early, and then gets more than its history.
    for (let count = 1; count <= 12; count++) await scene.panel.publish('site/count', count)
    const { printed } = await evaluate(t, code, scene)
    t.deepEqual(
      (await printed.first(10)).map((line) => Number.parseInt(line, 10)),
      [3, 4, 5, 6, 7, 8, 9, 10, 11, 12],
    )
  },
  'sensor.will(': async (t, code) => {
    const scene = await home(t)
    const { printed } = await evaluate(t, code, scene)
    await printed.first(1)
    await scene.sensor.close()
    t.deepEqual(await printed.first(2), ['status/sensor online', 'status/sensor offline'])
  },
  onGap: async (t, code) => {
    const scene = await home(t)
    const { printed } = await evaluate(t, code, scene)
    // The second message expires before its handler runs, because the event loop is held.
    await scene.panel.publish('site/door', 'shut')
    await printed.first(1)
    const published = scene.panel.publish('site/door', 'open', { expiry: 1 })
    for (const end = performance.now() + 20; performance.now() < end; );
    await published
    t.is((await printed.first(2))[1], 'lost messages of panel site/door expired')
  },
  'ok, acked': async (t, code) => {
    const scene = await home(t)
    const alarms = await scene.panel.subscribe('site/#')
    // The publisher knows of the subscription when one of its messages has arrived.
    await scene.sensor.publish('site/alarm', false)
    await alarms.next()
    t.deepEqual((await evaluate(t, code, scene)).printed.lines, ["true [ 'panel' ]"])
  },
  whenSlow: async (t, code) => {
    const { sensor, panel } = await home(t)
    const messages = await panel.subscribe('#')
    // A busy machine may need longer than a picture lasts.
    const publish = (topic: string, value: string, options: PublishOptions) =>
      sensor.publish(topic, value, options.expiry ? { ...options, expiry: HANGS_MS } : options)
    await evaluate(t, code, { sensor: { publish }, rows: ['a', 'b'], picture: 'picture' })
    for (const expected of ['a', 'b', 'picture']) t.is((await messages.next()).value?.value, expected)
  },
})

test.serial(
  "in a rolling update of the guide's example, only the last process's will is published",
  async (t) => {
    const { sensor, panel } = await home(t)
    const next = await libraryFor(t).createNode({ name: 'next', network: 'home' })
    await next.ready(HANGS_MS)
    const states = await panel.subscribe('status/sensor', { retained: true })
    for (const node of [sensor, next]) {
      await node.will('status/sensor', 'offline', { retain: true })
      await node.publish('status/sensor', 'online', { retain: true })
      t.like((await states.next()).value, { value: 'online', from: node.name })
    }
    await sensor.close()
    t.is(await panel.retained('status/sensor'), 'online')
    await next.close()
    t.like((await states.next()).value, { value: 'offline', from: 'next' })
  },
)
