/**
 * One seed of a group: two publishers, some members, clients, plain subscribers and perhaps a keeper, through
 * planned restarts. Scripts start, publish and close, and in half of the seeds handlers compute for seconds.
 * Two of three seeds also have crashes, partitions, one-way cuts and freezes. One member always runs.
 * Three of seven have members with `prefetch`, and more bursts.
 */

import { withFeatures } from '../../../src/assembly.ts'
import { startNode } from '../../../src/node/member/node.ts'
import type { SeedRun, Simulation } from '../../../src/sim/index.ts'
import {
  type Chronicle,
  countExcuses,
  isSettled,
  judge,
  MEET_MS,
  newChronicle,
  type Period,
} from './judge.ts'
import { FILTER, Programs, pick } from './programs.ts'

const PUBLISHERS = ['p1', 'p2']
const PUBLISH_MS = 240
/** A subscriber reports a publisher as gone after 10 s, and looks once a second. */
const QUIET_MS = 12_000
const STEPS = 5

const isWorker = (name: string): boolean => /^[a-j]$/.test(name)
const isScript = (name: string): boolean => name.startsWith('script-')

export async function play(run: SeedRun) {
  const { random, seed } = run
  const workers = ['a', 'b', 'c', 'd', 'e'].slice(0, pick(random, [1, 1, 2, 2, 3, 4, 5]))
  const keepers = random.below(3) === 0 ? ['k'] : []
  const readers = random.below(2) === 0 ? ['r'] : []
  const nodes = [...PUBLISHERS, ...keepers, ...readers, ...workers]
  const clocks = Object.fromEntries(nodes.map((name) => [name, { wallAheadMs: random.below(6000) - 3000 }]))
  const sim = await run.simulate({
    nodes,
    clocks,
    network: { delayMs: [1, 1 + random.below(12)] },
    ...(random.below(2) === 0 && { seeds: PUBLISHERS }),
    startNode: async (settings, world) => withFeatures(await startNode(listed(settings, nodes), world)),
  })
  const game = new Game(sim, run)
  const { chronicle, programs } = game
  await game.begin()
  for (let step = 0; step < STEPS; step += 1) {
    await sim.run(random.below(2) === 0 ? random.below(50) : random.below(1500))
    if (game.hasComputations && random.below(3) === 0) game.compute()
    if (random.below(2) === 0) game.scheduleScript(1500)
    await (seed % 3 === 0 || random.below(3) === 0 ? game.change() : game.harm())
  }
  game.isPublishing = false
  const endsAt = sim.now + 120_000
  const isQuiet = () =>
    programs.scripts.size + programs.publishing === 0 && sim.now >= programs.busyUntil + QUIET_MS
  // A gap `group-lost` settles all earlier messages, also those that still wait for a worker.
  const isWorking = () => chronicle.runs.some(({ startedAt }) => sim.now - startedAt < 1000)
  await sim.run(5000)
  while (sim.now < endsAt && (isWorking() || !(isQuiet() && isSettled(chronicle)))) await sim.run(1000)
  return { faults: judge(chronicle, sim), chronicle, excuses: countExcuses(chronicle, sim) }
}

/** A peers file lists only the first nodes. Those that come later join through the publishers. */
function listed(settings, names: readonly string[]) {
  if (names.includes(settings.name))
    return { ...settings, peers: settings.peers.filter(({ name }) => names.includes(name)) }
  return { ...settings, peers: [], seeds: PUBLISHERS.map((name) => `tcp://${name}:7000`) }
}

class Game {
  readonly chronicle: Chronicle
  readonly programs: Programs
  readonly hasComputations: boolean
  isPublishing = true
  readonly #sim: Simulation
  readonly #random: SeedRun['random']
  /** The processes that are down or frozen. */
  readonly #out = new Set<string>()
  /** The nodes that have a plain subscription whenever they run. */
  readonly #readers: string[]
  /** Whether the long-lived publishers use `until`. */
  readonly #hasConfirmations: boolean
  /** Since when the keeper runs. */
  #keeperSince = 0
  /** The two sides, during a partition. */
  #sides: string[][] | undefined
  #clients = 0

  constructor(sim: Simulation, run: SeedRun) {
    const { random } = run
    this.#sim = sim
    this.#random = random
    this.chronicle = newChronicle(random.below(4) > 0)
    this.programs = new Programs(sim, run, this.chronicle)
    this.hasComputations = random.below(2) === 0
    this.#hasConfirmations = random.below(3) === 0
    this.#readers = sim.names.filter((name) => name === 'r' || (isWorker(name) && random.below(5) === 0))
  }

  /** Those that are no scripts. */
  get #nodes(): string[] {
    return this.#sim.names.filter((name) => !isScript(name))
  }

  get #joined(): string[] {
    return [...this.programs.members].flatMap(([name, { subscription }]) => (subscription ? [name] : []))
  }

  async begin(): Promise<void> {
    const sim = this.#sim
    const { members } = this.programs
    for (const name of sim.names) if (!isWorker(name)) this.#setUp(name)
    await sim.run(1500)
    for (const name of sim.names) if (isWorker(name)) this.#setUp(name)
    for (let count = this.#pick([0, 0, 1, 2]); count > 0; count -= 1) await this.#addClient()
    await sim.runUntil(() => this.#joined.length === members.size, 10_000)
    this.#publish()
  }

  /** The next handlers of one process, or of all, block their event loop. That is no fault. */
  compute(): void {
    const { members, readings, computations } = this.programs
    const all = [...new Set([...members.keys(), ...readings.keys()])]
    const count = this.#pick([1, 1, 2])
    const durations = () => Array.from({ length: count }, () => 2000 + this.#random.below(6001))
    for (const name of this.#random.below(2) === 0 ? all : [this.#pick(all)])
      computations.set(name, durations())
    this.scheduleScript(8000)
  }

  scheduleScript(withinMs: number): void {
    const { programs } = this
    const delayMs = this.#random.below(withinMs)
    programs.busyUntil = Math.max(programs.busyUntil, this.#sim.now + delayMs)
    this.#sim.after(delayMs, () => {
      const name = `script-${this.#sim.names.filter(isScript).length + 1}`
      this.chronicle.situations.scriptsInPartition += Number(this.#sides !== undefined)
      void programs.script(name, this.#add(name))
    })
  }

  /** Something that is no fault. */
  async change(): Promise<void> {
    const sim = this.#sim
    const { members } = this.programs
    const [victim, second] = this.#victims()
    const member = members.get(victim)
    const kind = this.#random.below(4)
    // The drain is longer than the handlers, as the reference asks.
    const drain = this.hasComputations ? 20_000 : 3000
    if (kind === 0 && this.#clients < 5) await this.#addClient()
    else if (member?.client !== undefined) {
      this.#leave(victim)
      await sim.settle(member.client.close({ drain }))
    } else if (kind === 1 && member?.subscription !== undefined) {
      await sim.settle(this.programs.nextTurn(victim))
      member.subscription.close()
      members.delete(victim)
      await sim.run(this.#random.below(200))
      await sim.settle(this.programs.nextTurn(victim))
      this.programs.join(victim)
    } else if (victim !== undefined) {
      const names = kind === 2 && this.#nodes.includes(second) ? [victim, second] : [victim]
      for (const name of names) this.#leave(name)
      const from = sim.now
      await Promise.all(names.map((name) => this.programs.stop(name, drain)))
      if ([...members.values()].some(({ client }) => client))
        this.chronicle.closes.push({ from, to: sim.now })
      await sim.run(this.#random.below(500))
      for (const name of names) await this.#return(name)
    }
  }

  async harm(): Promise<void> {
    const sim = this.#sim
    const ms = this.#pick([100, 800, 2500, 6000])
    const kind = this.#random.below(4)
    const fault: Period = { from: sim.now, to: Number.POSITIVE_INFINITY, isOnlyCrash: kind === 0 }
    this.chronicle.faults.push(fault)
    if (kind === 0) await this.#crash(ms)
    else {
      const { members, scripts } = this.programs
      const all = this.#shuffled([...new Set([...this.#nodes, ...members.keys()])])
      const [one, other] = all
      if (kind === 1) await this.#partition([...all, ...scripts])
      else if (kind === 2) sim.cut(one, other)
      else if (this.#out.add(one)) sim.pause(one)
      fault.sides = this.#sides
      await sim.run(ms / 2)
      if (kind !== 3 && this.#random.below(3) === 0) await this.#crash(ms / 2)
      else await sim.run(ms / 2)
      if (kind === 3 && this.#out.delete(one)) sim.resume(one)
      this.#sides = undefined
      sim.heal()
    }
    fault.to = sim.now
  }

  /** In half of the partitions, a new member starts on one side. */
  async #partition(all: readonly string[]): Promise<void> {
    const size = 1 + this.#random.below(Math.min(3, all.length - 1))
    this.#sides = [all.slice(0, size), all.slice(size)]
    this.#sim.partition(this.#sides[0], this.#sides[1])
    if (this.#random.below(2) === 0) return
    const name = [...'fghij'].find((each) => !this.#nodes.includes(each))
    await this.#add(name)
  }

  /** Starts a new node. During a partition, it is on one side. */
  async #add(name: string) {
    const added = this.#sim.add(name)
    const side = this.#random.below(2)
    this.#sides?.[side].push(name)
    if (this.#sides !== undefined) this.#sim.partition([name], this.#sides[1 - side])
    const node = await added
    this.#setUp(name)
    return node
  }

  #setUp(name: string): void {
    const node = this.#sim.node(name)
    if (name === 'k') {
      const keepsName = this.#random.below(2) === 0
      if (keepsName) node.keepFor({ group: 'mail' })
      else node.keepFor(FILTER, { group: 'mail' })
      this.chronicle.situations.keepersOfName += Number(keepsName)
      this.#keeperSince = this.#sim.now
    }
    if (this.#readers.includes(name)) this.programs.read(name)
    if (!isWorker(name)) return
    this.programs.join(name)
    this.chronicle.situations.membersStartedInPartition += Number(this.#sides !== undefined)
  }

  async #addClient(): Promise<void> {
    this.#clients += 1
    const name = `client-${this.#clients}`
    const client = await this.#sim.client({ seeds: [...new Set([this.#pick(this.#nodes), ...PUBLISHERS])] })
    this.programs.join(name, client)
  }

  #publish(): void {
    const from = this.#pick(PUBLISHERS)
    const burst = this.#random.below(this.programs.hasPrefetch ? 6 : 25) === 0 ? 25 : 1
    const confirms = this.#hasConfirmations && this.#random.below(4) === 0
    for (let count = this.#out.has(from) ? 0 : burst; count > 0; count -= 1)
      void this.programs.publish(from, confirms)
    this.#sim.after(this.#random.below(PUBLISH_MS), () => this.isPublishing && this.#publish())
  }

  async #crash(ms: number): Promise<void> {
    const names = this.#victims()
      .filter((name) => !PUBLISHERS.includes(name))
      .slice(0, this.#pick([1, 1, 2, 3]))
    for (const name of names) {
      this.#leave(name)
      this.#sim.crash(name)
    }
    const starts = [...this.programs.members.values()].map(({ since }) => since)
    if (this.#sim.isUp('k')) starts.push(this.#keeperSince)
    if (names.length > 0 && !starts.some((since) => this.#hasMet(since)))
      this.chronicle.wipes.push({ at: this.#sim.now, since: Math.min(...starts) })
    await this.#sim.run(ms)
    for (const name of names) if (this.#nodes.includes(name)) await this.#return(name)
  }

  #leave(name: string): void {
    this.programs.forget(name)
    this.#out.add(name)
  }

  async #return(name: string): Promise<void> {
    await this.#sim.restart(name)
    this.#out.delete(name)
    this.#setUp(name)
  }

  /** A member that came just before or during a fault may be in a group of its own until a calm time. */
  #hasMet(since: number): boolean {
    const { now } = this.#sim
    const others = this.chronicle.faults.filter(({ from }) => from < now)
    return others.every(
      ({ from, to }) => from > since + MEET_MS / 10 || to < since - MEET_MS || now > to + MEET_MS,
    )
  }

  /** The processes that may end, in random order. One member that has joined is not among them. */
  #victims(): string[] {
    const spared = this.#pick(this.#joined)
    if (spared === undefined) return []
    const all = [...new Set([...this.#nodes, ...this.#joined])]
    // Both seeds are never down at once.
    return this.#shuffled(all.filter((name) => name !== spared && name !== PUBLISHERS[0]))
  }

  #pick<T>(items: readonly T[]): T {
    return pick(this.#random, items)
  }

  #shuffled(names: readonly string[]): string[] {
    const keys = new Map(names.map((name) => [name, this.#random.below(2 ** 30)]))
    return names.toSorted((one, other) => keys.get(one) - keys.get(other))
  }
}
