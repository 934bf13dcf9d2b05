/**
 * Topics: sensors with a fast and a slow consumer and a dashboard that restarts, long bursts, a consumer that
 * freezes, and programs that publish at once after their start.
 */

import { setImmediate as nextTurn } from 'node:timers/promises'
import { connect } from '../../../../src/index.ts'
import { type Figure, figure, names, type Place, type Workload, type World } from '../workload.ts'

const TEXT = 'x'.repeat(1000)
const SECOND_MS = 1000
const STEP_MS = 100

/** How long a consumer takes for the message with this number. */
const SPEEDS = {
  none: () => undefined,
  computes() {
    for (const end = performance.now() + 0.05; performance.now() < end; );
  },
  writes: ({ scale }: Place) => (scale > 1 ? nextTurn() : Promise.resolve()),
  slow: ({ sleep }: Place, count: number) => (count % 3000 === 1 ? sleep(STEP_MS) : undefined),
}

function station(place: Place) {
  const { node, sleep, now, block, heapBytes } = place
  const { rss } = process.memoryUsage()
  const last = new Map<string, number>()
  let [count, disordered] = [0, 0]
  return {
    ready: () => node.ready(),
    block,
    heapBytes,
    async consume(speed: keyof typeof SPEEDS, { history = 0, through = '' } = {}) {
      const seeds = node
        .peers()
        .filter(({ name }) => name === through)
        .map(({ address }) => address)
      const party = through === '' ? node : await connect({ seeds })
      const handle = ({ index }, { from }) => {
        count += 1
        if (last.has(from) && index !== last.get(from) + 1 && history === 0) disordered += 1
        last.set(from, Math.max(index, last.get(from) ?? 0))
        return SPEEDS[speed](place, count)
      }
      await party.subscribe('sensor/#', handle, { history })
    },
    async publish(total: number, { perStep = total, topics = 3, ...options } = {}) {
      const startedAt = now()
      for (let index = 1; index <= total; index += 1) {
        await node.publish(`sensor/${node.name}/${index % topics}`, { index, text: TEXT }, options)
        if (index % perStep === 0) await sleep(Math.max(0, startedAt + (index / perStep) * STEP_MS - now()))
      }
    },
    /** When nothing has come for a second. */
    async result() {
      for (let before = -1; before < count; await sleep(SECOND_MS)) before = count
      return {
        count,
        disordered,
        newest: [...last.values()],
        grownMb: (1024 * process.resourceUsage().maxRSS - rss) / 1e6,
      }
    },
    /** The CPU time of each hundred, and how many of the subscriptions then got a message. */
    async subscribeMany(hundreds: number) {
      const times: number[] = []
      const all = []
      const reached = new Set<string>()
      for (let hundred = 0; hundred < hundreds; hundred += 1) {
        const before = process.cpuUsage()
        for (let index = 0; index < 100; index += 1)
          all.push(
            await node.subscribe(`device/${hundred}/${index}`, (_, { topic }) => void reached.add(topic)),
          )
        const { user, system } = process.cpuUsage(before)
        times.push(user + system)
      }
      for (let index = 0; index < all.length; index += 1)
        await node.publish(`device/${Math.floor(index / 100)}/${index % 100}`, index)
      for (let before = -1; before < reached.size; await sleep(SECOND_MS)) before = reached.size
      for (const each of all) each.close()
      return { times, reached: reached.size }
    },
  }
}

type Station = ReturnType<typeof station>

function workload(
  name: string,
  nodes: string[],
  plan: Workload<Station>['plan'],
  more = {},
): Workload<Station> {
  const whenReady = async (world: World<Station>) => {
    await Promise.all(nodes.map((each) => world.ask(each, 'ready')))
    return plan(world)
  }
  return { name: `topics/${name}`, nodes, program: station, plan: whenReady, ...more }
}

async function lostAt(world: World<Station>, name: string, total: number): Promise<Figure> {
  return figure(`received at ${name}`, (await world.ask(name, 'result')).count, ['exactly', total])
}

const sensors = names('sensor', 6)
const plant = workload('telemetry', ['fast', 'slow', 'dashboard', ...sensors], async (world) => {
  const total = 500 * world.scale
  await Promise.all([
    world.ask('fast', 'consume', 'none'),
    world.ask('slow', 'consume', 'slow'),
    world.ask('dashboard', 'consume', 'none'),
  ])
  const running = Promise.all(
    sensors.map((name) => world.ask(name, 'publish', total, { perStep: total / 50 })),
  )
  await world.sleep(SECOND_MS)
  await world.restart('dashboard', SECOND_MS)
  await world.ask('dashboard', 'consume', 'none', { history: 1 })
  await running
  const { newest } = await world.ask('dashboard', 'result')
  return [
    await lostAt(world, 'fast', total * sensors.length),
    await lostAt(world, 'slow', total * sensors.length),
    figure('newest values on the dashboard', newest.filter((index) => index === total).length, [
      'exactly',
      sensors.length,
    ]),
  ]
})

function burst(speed: keyof typeof SPEEDS, party: 'member' | 'client'): Workload<Station> {
  const plan = async (world: World<Station>) => {
    const total = world.isReal ? 1_000_000 : 30_000
    await world.ask('consumer', 'consume', speed, party === 'client' ? { through: 'hub' } : {})
    await world.ask('sensor', 'publish', total)
    const results = await Promise.all(['consumer', 'sensor', 'hub'].map((name) => world.ask(name, 'result')))
    const growth = figure('MB that a process grew', Math.max(...results.map(({ grownMb }) => grownMb)), [
      'under',
      150,
    ])
    const [{ count, disordered }] = results
    return [
      figure('received', count, ['exactly', total]),
      figure('out of order', disordered, ['exactly', 0]),
      ...(world.isReal ? [growth] : []),
    ]
  }
  return workload(`burst/${party}/${speed}`, ['hub', 'sensor', 'consumer'], plan, {
    seeds: Number(party === 'member' && speed === 'writes'),
  })
}

const speeds = ['none', 'writes', 'slow'] as const
const threeSpeeds = workload('three-speeds', ['sensor', ...speeds], async (world) => {
  const total = world.isReal ? 1_000_000 : 40_000
  for (const name of speeds) await world.ask(name, 'consume', name)
  await world.ask('sensor', 'publish', total, { whenSlow: 'wait' })
  return Promise.all(speeds.map((name) => lostAt(world, name, total)))
})

const frozen = workload('frozen', ['sensor', 'consumer', 'other'], async (world) => {
  for (const name of ['consumer', 'other']) await world.ask(name, 'consume', 'none')
  await Promise.all([
    world.ask('sensor', 'publish', 7000, { perStep: 100 }),
    world.ask('consumer', 'block', 5000),
  ])
  return [await lostAt(world, 'consumer', 7000)]
})

const atOnce = workload('at-once', ['consumer', 'sensor'], async (world) => {
  await world.ask('consumer', 'consume', 'none')
  await world.restart('sensor', SECOND_MS)
  await world.ask('sensor', 'publish', 2000, { topics: 1 })
  return [await lostAt(world, 'consumer', 2000)]
})

const subscriptions = workload(
  'subscriptions',
  ['hub', 'gateway'],
  async (world) => {
    // The first round only warms the compiler.
    await world.ask('gateway', 'subscribeMany', 50)
    const { times, reached } = await world.ask('gateway', 'subscribeMany', 100)
    const median = (five: number[]) => five.sort((one, other) => one - other)[2]
    return [
      figure('subscriptions that got their message', reached, ['exactly', 10_000]),
      figure('CPU time of the last over the first', median(times.slice(-5)) / median(times.slice(0, 5)), [
        'at most',
        2,
      ]),
    ]
  },
  { seeds: 0 },
)

const gone = workload(
  'gone',
  ['consumer', 'sensor'],
  async (world) => {
    await world.ask('consumer', 'consume', 'none')
    const before = await world.ask('consumer', 'heapBytes')
    await world.ask('sensor', 'publish', 60_000, { topics: 60_000 })
    await world.restart('sensor', SECOND_MS)
    await world.sleep(SECOND_MS * 12)
    const keptMb = ((await world.ask('consumer', 'heapBytes')) - before) / 1e6
    return [await lostAt(world, 'consumer', 60_000), figure('MB left of 60,000 topics', keptMb, ['under', 3])]
  },
  { seeds: 0 },
)

const bursts = (['member', 'client'] as const).flatMap((party) => [
  burst('writes', party),
  burst('computes', party),
])
export const telemetry = [plant, frozen, atOnce, subscriptions, gone, threeSpeeds, ...bursts]
