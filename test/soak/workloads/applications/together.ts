/**
 * All features work at once on the same three nodes (shop.ts), which restart one after the other. Each kind
 * of work comes in batches of up to ten times the usual number or size. Nothing may fail or be lost. The
 * simulator has no HTTP and no devices. The office is only the seed, and the home of the client.
 */

import type { MqttClient } from 'mqtt'
import {
  type Figure,
  figure,
  names,
  none,
  type Recorded,
  reported,
  type Workload,
  type World,
} from '../workload.ts'
import { type Devices, withDevices } from './devices.ts'
import { type Batch, failuresOf, idOfTopic, idsOf, OFFICE, program, type Shop, TOKEN } from './shop.ts'

const SHOPS = names('shop', 3)
const MEAN_GAP_MS = 1000
/** Of each kind. So a run that has fallen behind still ends, and shows its figures. */
const MAX_BATCHES = 20
/** The time between two restarts. */
const STEP_MS = 1000
/** What a new node offers needs a round trip to be known. */
const KNOWN_MS = 250
const DRAIN_MS = 20_000
const CHECK_MS = 250
const MAX_WAIT_MS = 20_000
/** What a shop does directly before its stop. */
const LAST_WORDS = ['topic', 'retained', 'emit', 'edit']

/**
 * The usual batch, and who must record it: one handler, each listener that stays, or each shop, also a later
 * one.
 */
const KINDS: Record<string, readonly [count: number, bytes: number, by: 'one' | 'listeners' | 'all']> = {
  call: [10, 2000, 'one'],
  'call to': [10, 2000, 'one'],
  send: [10, 2000, 'one'],
  map: [20, 200, 'one'],
  stream: [1, 600_000, 'one'],
  upload: [1, 200_000, 'one'],
  lock: [1, 0, 'one'],
  client: [3, 2000, 'one'],
  topic: [10, 1000, 'listeners'],
  emit: [10, 1000, 'listeners'],
  retained: [2, 1000, 'all'],
  store: [2, 1000, 'all'],
  edit: [3, 2000, 'all'],
  http: [1, 2000, 'one'],
  mqtt: [3, 200, 'listeners'],
}
const ONLY_REAL = ['http', 'mqtt']
/** Real processes are overloaded, so an operation may fail at its deadline. That is no lost work. */
const LATE = /\b(TIMEOUT|NOT_SENT)\b/

const deviceAt = (shop: string): string => `device at ${shop}`

class Run {
  readonly kinds: readonly string[]
  readonly #world: World<Shop>
  readonly #devices: Devices
  readonly #batches: (Batch & { readonly listeners: readonly string[] })[] = []
  readonly #failures: { readonly kind: string; readonly text: string }[] = []
  /** The ids whose sender was told of a missed deadline. */
  readonly #late = new Set<number>()
  readonly #heardByDevices: Recorded[] = []
  /** The shops that get new work, as behind a load balancer. */
  readonly #inService = new Map<string, { url?: string; device?: MqttClient }>()
  readonly #works: { readonly at: string; readonly done: Promise<unknown> }[] = []
  /** The shop that restarts next need not hear what is said from now on. */
  #leaving: string | undefined
  #nextId = 0

  constructor(world: World<Shop>, devices: Devices) {
    this.#world = world
    this.#devices = devices
    this.kinds = Object.keys(KINDS).filter((kind) => world.isReal || !ONLY_REAL.includes(kind))
  }

  async begin(shop: string): Promise<void> {
    const world = this.#world
    const doors = await world.ask(shop, 'begin', world.isReal)
    const device = doors && (await this.#devices.connect([doors.port]))
    device?.on('message', (topic) => {
      const heard = { kind: topic.split('/')[1], id: idOfTopic(topic), by: deviceAt(shop), atMs: world.now() }
      this.#heardByDevices.push(heard)
    })
    await device?.subscribeAsync('news/#', { qos: 1 })
    await world.sleep(KNOWN_MS)
    this.#inService.set(shop, { url: doors?.url, device })
  }

  async restart(shop: string): Promise<void> {
    this.#leaving = shop
    await this.#world.sleep(STEP_MS)
    await this.#waitFor((by) => by === shop || by === deviceAt(shop), ['listeners'])
    this.#inService.delete(shop)
    await Promise.all(this.#works.filter(({ at }) => at === shop).map(({ done }) => done))
    await Promise.all(LAST_WORDS.map((kind) => this.submit(kind, shop)))
    await this.#world.restart(shop, DRAIN_MS)
    await this.begin(shop)
    this.#leaving = undefined
  }

  submit(kind: string, at = kind === 'client' ? OFFICE : this.#pick([...this.#inService.keys()])) {
    const { random, scale, isReal } = this.#world
    const [usualCount, usualBytes] = KINDS[kind]
    const factor = 10 ** (random.below(101) / 100)
    const [more, larger] = random.below(2) === 0 ? [factor, 1] : [1, factor]
    const [count, bytes] = [Math.round(usualCount * scale * more), Math.round(usualBytes * larger)]
    const batch = { kind, first: this.#nextId, count, bytes, to: this.#pick(SHOPS.filter((to) => to !== at)) }
    this.#nextId += count
    const staying = SHOPS.filter((shop) => shop !== this.#leaving)
    const listeners =
      kind === 'emit'
        ? staying.filter((shop) => shop !== at)
        : [...staying, ...(isReal ? staying.map(deviceAt) : [])]
    this.#batches.push({ ...batch, listeners })
    const done = this.#work(at, batch).then((texts) => {
      for (const [index, text] of texts.entries()) {
        // Some kinds have one operation for the whole batch.
        const ids = texts.length === count ? [batch.first + index] : idsOf(batch)
        if (isReal && LATE.test(text)) for (const id of ids) this.#late.add(id)
        else if (text !== '') this.#failures.push({ kind, text })
      }
    })
    this.#works.push({ at, done })
    return done
  }

  async judge(): Promise<Figure[]> {
    await Promise.all(this.#works.map(({ done }) => done))
    await this.#waitFor(() => true, ['one', 'listeners', 'all'])
    const figures: Figure[] = []
    for (const kind of this.kinds) {
      const records = await this.#records(kind)
      const total = this.#batches.reduce((sum, batch) => sum + (batch.kind === kind ? batch.count : 0), 0)
      const failures = this.#failures.filter((each) => each.kind === kind).map(({ text }) => text)
      const lost = this.#lacking(kind, records).map((by) => `lost for ${by}`)
      const twice = KINDS[kind][2] === 'all' ? [] : repeated(records.map((each) => this.#keyOf(each)))
      figures.push(none(`${kind}: faults in ${total}`, [...failures, ...lost, ...twice]))
    }
    const done = figure('done in time', this.#nextId - this.#late.size, [
      'at least',
      Math.ceil(this.#nextId / 2),
    ])
    return [...figures, done, reported('failed at their deadline', this.#late.size)]
  }

  #work(at: string, batch: Batch): Promise<string[]> {
    if (!ONLY_REAL.includes(batch.kind)) return this.#world.ask(at, 'work', batch)
    const { url, device } = this.#inService.get(at) ?? {}
    const text = 'x'.repeat(batch.bytes)
    const work = (id: number) =>
      batch.kind === 'http' ? post(url, id, text) : device?.publishAsync(`news/mqtt/${id}`, text, { qos: 1 })
    return failuresOf(idsOf(batch).map(work))
  }

  #pick(list: readonly string[]): string {
    return list[this.#world.random.below(list.length)]
  }

  async #records(kind: string): Promise<Recorded[]> {
    const all = [
      ...(await this.#world.records(kind)),
      ...this.#heardByDevices.filter((each) => each.kind === kind),
    ]
    // What an earlier process of a shop had does not count.
    const startedAt = new Map((await this.#world.records('start')).map(({ by, atMs }) => [by, atMs]))
    return all.filter(({ by, atMs }) => KINDS[kind][2] !== 'all' || atMs >= (startedAt.get(by) ?? 0))
  }

  #keyOf({ kind, id, by }: Omit<Recorded, 'atMs'>): string {
    return KINDS[kind][2] === 'one' ? `${id}` : `${id} ${by}`
  }

  /** For each record that is missing: who should have made it. */
  #lacking(kind: string, records: readonly Recorded[]): string[] {
    const have = new Set(records.map((each) => this.#keyOf(each)))
    return this.#batches
      .filter((batch) => batch.kind === kind)
      .flatMap((batch) => {
        const owing = { one: ['all handlers'], listeners: batch.listeners, all: SHOPS }[KINDS[kind][2]]
        return idsOf(batch)
          .filter((id) => !this.#late.has(id))
          .flatMap((id) => owing.filter((by) => !have.has(this.#keyOf({ kind, id, by }))))
      })
  }

  async #waitFor(isAwaited: (by: string) => boolean, sorts: readonly string[]) {
    const dueAt = this.#world.now() + MAX_WAIT_MS
    for (const kind of this.kinds.filter((each) => sorts.includes(KINDS[each][2])))
      while (this.#lacking(kind, await this.#records(kind)).some(isAwaited) && this.#world.now() < dueAt)
        await this.#world.sleep(CHECK_MS)
  }
}

function repeated(keys: readonly unknown[]): string[] {
  return Array(keys.length - new Set(keys).size).fill('twice')
}

async function post(url: string | undefined, id: number, text: string): Promise<void> {
  const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': 'application/json' }
  const body = JSON.stringify({ kind: 'http', id, text })
  const reply = await (await fetch(`${url}/call/job`, { method: 'POST', headers, body })).text()
  if (Number(reply) !== id) throw new Error(reply)
}

async function judgeTheRest(world: World<Shop>, rolledAt: number): Promise<Figure[]> {
  const [ticks, turns] = [await world.records('task'), await world.records('turn')]
  const running = [ticks, turns].filter((records) => records.some(({ atMs }) => atMs > rolledAt))
  const numbers = new Set(turns.map(({ id }) => id))
  const skipped = Array(Math.max(0, ...numbers) - numbers.size).fill('skipped')
  const losses = (await world.records('loss')).map(({ by, note }) => `${by}: ${note}`)
  const locks = (await world.records('lock')).length
  return [
    figure('the sum that was made under a lock', await world.ask(SHOPS[0], 'till'), ['exactly', locks]),
    figure('tasks that run after the restarts', running.length, ['exactly', 2]),
    none('faults of the exclusive task', [...skipped, ...repeated(turns.map(({ id }) => id))]),
    none('reports of a loss', losses),
  ]
}

async function plan(world: World<Shop>, devices: Devices): Promise<Figure[]> {
  const run = new Run(world, devices)
  let [isRolling, rolledAt] = [true, 0]
  const roll = async (): Promise<void> => {
    for (const shop of SHOPS) await run.restart(shop)
    rolledAt = world.now()
    await world.sleep(STEP_MS)
  }
  const load = async (kind: string): Promise<void> => {
    for (let count = 0; isRolling && count < MAX_BATCHES; count += 1) {
      void run.submit(kind)
      await world.sleep(world.random.below(2 * MEAN_GAP_MS))
    }
  }
  await Promise.all(SHOPS.map((shop) => run.begin(shop)))
  await world.ask(OFFICE, 'connect', SHOPS[0])
  // A task begins when the mesh has been calm for some seconds. Only one that runs can be handed over.
  const dueAt = world.now() + MAX_WAIT_MS
  while ((await world.records('task')).length === 0 && world.now() < dueAt) await world.sleep(CHECK_MS)
  await Promise.all([roll().finally(() => (isRolling = false)), ...run.kinds.map(load)])
  const figures = [...(await run.judge()), ...(await judgeTheRest(world, rolledAt))]
  await world.ask(OFFICE, 'end')
  return figures
}

export const together: Workload<Shop> = {
  name: 'together',
  nodes: [OFFICE, ...SHOPS],
  store: SHOPS,
  program,
  plan: withDevices(plan),
}
