/**
 * Three nodes with `persist` are killed at once, in the middle of writes and clearings, and started again. A
 * write was confirmed only when all three disks had it, so one node is first asked alone. Each node takes
 * that part once. Each write goes through a random node: with `until: 'all'`, or from a device with QoS 1.
 */

import { type Figure, figure, names, none, type Place, type Workload, type World } from '../workload.ts'
import { type Devices, hub, serveAll, withDevices } from './devices.ts'

const HUBS = names('hub', 3)
const TOPICS = names('lamp/lamp', 600)
/** Each has its own topics and one write under way, so the writes of a topic have an order. */
const WRITERS = 60
const MIN_WRITING_MS = 2000

function program(place: Place, hasEndpoint: boolean) {
  const { node } = place
  if (!hasEndpoint) node.keepFor('#', { persist: true })
  return {
    ...hub(place),
    /** An empty text clears, as in MQTT. */
    write: async (topic: string, text: string) =>
      (await node.publish(topic, text || undefined, { retain: true, until: 'all' })).ok,
    read: () => Promise.all(TOPICS.map(async (topic) => (await node.retained(topic, { as: 'text' })) ?? '')),
  }
}

type Keeper = ReturnType<typeof program>
/** Resolves with whether the write was confirmed. */
type Write = (topic: string, text: string) => Promise<boolean>

/** What each topic may have: its last confirmed text, and those that were written after it. */
class Ledger {
  readonly counts = { values: 0, clearings: 0 }
  readonly #allowed = new Map(TOPICS.map((topic) => [topic, ['']]))
  #number = 0
  #isOpen = false

  async write(topic: string, isClearing: boolean, write: Write): Promise<void> {
    this.#number += 1
    const text = isClearing ? '' : `${this.#number}`
    this.#allowed.get(topic)?.push(text)
    // The nodes do not die in the same instant, and the last one may rightly confirm without the others.
    if (!(await write(topic, text)) || !this.#isOpen) return
    this.#allowed.set(topic, [text])
    this.counts[isClearing ? 'clearings' : 'values'] += 1
  }

  /** Writes until a random moment, at which all nodes are killed. */
  async writeUntilCrash(world: World<Keeper>, ways: readonly Write[]): Promise<void> {
    const { random } = world
    let isOver = false
    const writer = async (first: number): Promise<void> => {
      while (!isOver) {
        const topic = TOPICS[first + WRITERS * random.below(TOPICS.length / WRITERS)]
        await this.write(topic, random.below(4) === 0, ways[random.below(ways.length)])
      }
    }
    this.#isOpen = true
    // A write that is under way at the crash fails or never ends.
    const writing = Promise.all(Array.from({ length: WRITERS }, (_, first) => writer(first)))
    await Promise.race([writing, world.sleep(MIN_WRITING_MS + random.below(MIN_WRITING_MS))])
    isOver = true
    this.#isOpen = false
    world.kill(HUBS)
  }

  /** `texts` is in the order of the topics. */
  faultsOf(texts: readonly string[]): string[] {
    return TOPICS.flatMap((topic, index) => {
      if (this.#allowed.get(topic)?.includes(texts[index])) return []
      return texts[index] === '' ? 'missing' : 'outdated'
    })
  }
}

async function plan(world: World<Keeper>, devices: Devices, hasEndpoints: boolean): Promise<Figure[]> {
  const ledger = new Ledger()
  const ports = new Map<string, number>()
  const faults = { alone: [] as string[], together: [] as string[] }
  const serve = async (hubs: readonly string[]): Promise<void> => {
    const served = hasEndpoints ? await serveAll(world, hubs, { persist: true }) : []
    for (const [index, port] of served.entries()) ports.set(hubs[index], port)
    await Promise.all(hubs.map((name) => world.ask(name, 'ready')))
  }
  const check = async (name: string): Promise<string[]> => {
    const values = hasEndpoints ? await devices.retained(ports.get(name), '#') : undefined
    return ledger.faultsOf(
      values ? TOPICS.map((topic) => values.get(topic) ?? '') : await world.ask(name, 'read'),
    )
  }
  const wayThrough = async (name: string): Promise<Write> => {
    if (!hasEndpoints) return (topic, text) => world.ask(name, 'write', topic, text)
    const client = await devices.connect([ports.get(name)])
    return (topic, text) => client.publishAsync(topic, text, { qos: 1, retain: true }).then(() => true)
  }
  await serve(HUBS)
  for (const first of HUBS) {
    const others = HUBS.filter((name) => name !== first)
    await ledger.writeUntilCrash(world, await Promise.all(HUBS.map(wayThrough)))
    await world.start([first])
    await serve([first])
    faults.alone.push(...(await check(first)))
    await world.start(others)
    await serve(others)
    faults.together.push(...(await Promise.all(HUBS.map(check))).flat())
  }
  return [
    figure('values confirmed', ledger.counts.values, ['at least', TOPICS.length]),
    figure('clearings confirmed', ledger.counts.clearings, ['at least', TOPICS.length / 4]),
    none('lost, at one node alone', faults.alone),
    none('lost, with all nodes', faults.together),
  ]
}

export const totalCrash = [false, true].map(
  (hasEndpoints): Workload<Keeper> => ({
    name: `total-crash/${hasEndpoints ? 'devices' : 'keepers'}`,
    nodes: HUBS,
    seeds: 0,
    program: (place) => program(place, hasEndpoints),
    plan: withDevices((world, devices) => plan(world, devices, hasEndpoints)),
  }),
)
