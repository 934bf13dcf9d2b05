/**
 * The promise of topics, and who checks it: for each publisher and topic, a subscriber gets everything that
 * was published since it subscribed, in order and once, or a gap. The judge stands outside of the nodes: it
 * compares what was published with what subscribers were told.
 */

import { FilterIndex } from '../../../src/features/topics/protocol/filters.ts'
import type { Gap, Node } from '../../../src/index.ts'
import type { SeedRun, Simulation } from '../../../src/sim/index.ts'

/** What publishers and subscribers use: topics, or something in their place. */
export interface Tested {
  publish(topic: string, value: unknown, options: { readonly keep: number }): unknown
  subscribe(
    filter: string,
    onMessage: (
      value: unknown,
      about: { topic: string; from: string; incarnation: number; seq: number },
    ) => unknown,
    options: { readonly onGap: (gap: Gap) => void },
  ): unknown
}

/** What makes a scenario. Times are in milliseconds. */
export interface Scenario {
  readonly keep: number
  /** How many subscribers join at 4 s, beside the one that is there from the start. */
  readonly late?: number
  /** Cuts off one publisher and the late subscribers, from 3 s to 8 s. */
  readonly isCut?: boolean
  /** Kills a publisher at 10 s, and starts it again. */
  readonly hasCrash?: boolean
  /** Closes a publisher at 10 s, and starts it again. */
  readonly hasClose?: boolean
  /** Stops the early subscriber from 6 s on for this long. */
  readonly stallMs?: number
  /** When publishers and faults end. The run goes on for as long again. Default 15 s. */
  readonly calmAtMs?: number
  /** Whether nothing may be missing: the history is long enough, and nobody crashes. */
  readonly isWhole?: boolean
}

const TOPICS = ['site/1/temperature', 'site/2/temperature', 'site/2/humidity']
const PUBLISHERS = ['alpha', 'bravo']

interface Told {
  readonly stream: string
  readonly first: number
  readonly last: number
}

interface Subscriber {
  readonly name: string
  readonly filter: string
  readonly since: number
  readonly told: Told[]
  /** Publishers of which it may lack something, without numbers. */
  readonly gone: Set<string>
  gaps: number
}

/** Plays a scenario. Gives what broke the promise. */
export async function play(
  { simulate }: SeedRun,
  scenario: Scenario,
  attach: (node: Node) => Tested,
): Promise<readonly string[]> {
  const { late = 1, isCut = false, hasCrash = false, hasClose = false, stallMs = 0 } = scenario
  const { calmAtMs = 15_000, keep } = scenario
  const joiners = Array.from({ length: late }, (_, index) => `late-${index + 1}`)
  const published = new Map<string, number[]>()
  const subscribers: Subscriber[] = []
  let sim: Simulation | undefined
  const setup = (node: Node, name: string): void => {
    const tested = attach(node)
    const now = (): number => sim?.now ?? 0
    if (name === 'charlie') subscribers.push(subscribe(tested, name, 'site/+/temperature', now()))
    if (!PUBLISHERS.includes(name)) {
      const stop = node.every(4000, () => {
        stop()
        if (name !== 'charlie') subscribers.push(subscribe(tested, name, '#', now()))
      })
      return
    }
    node.every(100, () => {
      if (now() > calmAtMs) return
      for (const topic of TOPICS) {
        const stream = `${name}|${node.incarnation}|${topic}`
        published.set(stream, [...(published.get(stream) ?? []), now()])
        void tested.publish(topic, now(), { keep })
      }
    })
  }
  sim = await simulate({ nodes: [...PUBLISHERS, 'charlie', ...joiners], setup })
  sim.setFaults({ loss: 0.1, delayMs: [1, 30] })
  if (isCut) {
    sim.after(3000, () => sim.partition(['alpha', 'charlie'], ['bravo', ...joiners]))
    sim.after(8000, () => sim.heal())
  }
  if (stallMs > 0) sim.after(6000, () => sim.stall('charlie', stallMs))
  if (hasCrash) {
    sim.after(10_000, () => sim.crash('bravo'))
    sim.after(10_700, () => sim.launch('bravo'))
  }
  if (hasClose) sim.after(10_000, () => void sim?.stop('bravo').then(() => sim?.launch('bravo')))
  await sim.run(calmAtMs)
  sim.setFaults({ loss: 0, delayMs: [1, 5] })
  await sim.run(calmAtMs)
  const running = sim.names.map((name) => `${name}|${sim.node(name).incarnation}|`)
  return subscribers.flatMap((subscriber) => {
    const faults = [...published].flatMap(([stream, times]) =>
      judge(
        subscriber,
        stream,
        times,
        running.some((run) => stream.startsWith(run)),
      ),
    )
    const { name, gaps } = subscriber
    return scenario.isWhole === true && gaps > 0 ? [...faults, `${name} was told of ${gaps} gaps`] : faults
  })
}

function subscribe(tested: Tested, name: string, filter: string, since: number): Subscriber {
  const subscriber: Subscriber = { name, filter, since, told: [], gone: new Set(), gaps: 0 }
  const tell = (from: string, incarnation: number | undefined, topic: string, first: number, last: number) =>
    subscriber.told.push({ stream: `${from}|${incarnation}|${topic}`, first, last })
  void tested.subscribe(
    filter,
    (_, { from, incarnation, topic, seq }) => tell(from, incarnation, topic, seq, seq),
    {
      onGap: ({ from, incarnation, topic, first, last }) => {
        subscriber.gaps += 1
        if (topic === undefined || first === undefined) subscriber.gone.add(`${from}|${incarnation}|`)
        else tell(from, incarnation, topic, first, last ?? first)
      },
    },
  )
  return subscriber
}

function judge(
  subscriber: Subscriber,
  stream: string,
  times: readonly number[],
  isRunning: boolean,
): string[] {
  const { name, filter, since, told, gone } = subscriber
  const filters = new FilterIndex<{ readonly name: string }>()
  filters.add(filter, { name })
  if (filters.match(stream.split('|')[2] ?? '').length === 0) return []
  const heard = told.filter((each) => each.stream === stream)
  const due = times.filter((at) => at < since).length + 1
  const isGone = [...gone].some((publisher) => stream.startsWith(publisher))
  // A little more than was asked for does no harm. It may begin later when its publisher was gone before it
  // was asked.
  const begin = heard[0]?.first ?? due
  let next = isGone ? begin : Math.min(due, begin)
  for (const { first, last } of heard) {
    if (first !== next) return [`${name} got ${first} and not ${next} of ${stream}`]
    next = last + 1
  }
  if (next > times.length) return []
  // What a publisher said just before its crash may have reached nobody; but then the subscriber knows it.
  return !isRunning && (isGone || heard.length === 0)
    ? []
    : [`${name} lacks ${next} to ${times.length} of ${stream}`]
}

/** Messages that are only sent, as one would write it first. */
export function plain(node: Node): Tested {
  const wants: { filter: string; onMessage: Parameters<Tested['subscribe']>[1] }[] = []
  const last = new Map<string, number>()
  const { incarnation } = node
  node.handle('plain', ({ topic, seq, incarnation, value }, { from }) => {
    for (const { filter, onMessage } of wants) {
      const filters = new FilterIndex<{ readonly name: string }>()
      filters.add(filter, node)
      if (filters.match(topic).length > 0) onMessage(value, { topic, from, incarnation, seq })
    }
  })
  return {
    subscribe: (filter, onMessage) => wants.push({ filter, onMessage }),
    publish: (topic, value) => {
      const seq = (last.get(topic) ?? 0) + 1
      last.set(topic, seq)
      for (const { name } of node.peers())
        node.send('plain', { topic, seq, incarnation, value }, { to: name, timeout: 1000 }).catch(() => {})
    },
  }
}
