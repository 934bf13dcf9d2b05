/**
 * One seed of a group: two publishers, some members, clients and perhaps a keeper, through planned restarts.
 * Two of three seeds also have crashes, partitions, one-way cuts and freezes. One member always runs.
 */

import type { Client, TopicSubscription } from '../../../../src/index.ts'
import type { SeedRun, Simulation } from '../../../../src/sim/index.ts'
import { type Chronicle, isSettled, judge } from './judge.ts'

const PUBLISHERS = ['p1', 'p2']
const PUBLISH_MS = 160
/** After a fault, links are dialed again within this time. */
const MEET_MS = 3000
const STEPS = 6
const HANDLER_MS = [0, 20, 150, 400]

/** A member of the group, by the name of its process. */
interface Member {
  readonly client?: Client
  subscription?: TopicSubscription
  readonly since: number
}

export async function play(run: SeedRun): Promise<{ faults: string[]; chronicle: Chronicle }> {
  const { random, seed } = run
  const workers = ['a', 'b', 'c', 'd', 'e'].slice(0, 2 + random.below(4))
  const keepers = random.below(3) === 0 ? ['k'] : []
  const nodes = [...PUBLISHERS, ...keepers, ...workers]
  const clocks = Object.fromEntries(nodes.map((name) => [name, { wallAheadMs: random.below(6000) - 3000 }]))
  const sim = await run.simulate({
    nodes,
    clocks,
    network: { delayMs: [1, 1 + random.below(12)] },
    ...(random.below(2) === 0 && { seeds: PUBLISHERS }),
    setup: (node, name) => void (name === 'k' && node.keepFor('orders/+', { group: 'mail' })),
  })
  const game = new Game(sim, run, nodes)
  await sim.run(1500)
  for (const name of workers) game.join(name)
  for (let count = random.below(3); count > 0; count -= 1) await game.addClient()
  await sim.runUntil(() => game.joined.length === game.members.size, 10_000)
  game.publish()
  for (let step = 0; step < STEPS; step += 1) {
    await sim.run(random.below(2) === 0 ? random.below(50) : random.below(1500))
    await (seed % 3 === 0 || random.below(3) === 0 ? game.change() : game.harm())
  }
  game.isPublishing = false
  const { chronicle } = game
  for (let waited = 0; waited < 120_000 && (waited < 5000 || !isSettled(chronicle)); waited += 2500)
    await sim.run(2500)
  return { faults: judge(chronicle), chronicle }
}

class Game {
  readonly chronicle: Chronicle
  readonly members = new Map<string, Member>()
  isPublishing = true
  readonly #sim: Simulation
  readonly #random: SeedRun['random']
  readonly #nodes: readonly string[]
  /** The processes that are down or frozen. */
  readonly #out = new Set<string>()
  #value = 0
  #clients = 0

  constructor(sim: Simulation, { random }: SeedRun, nodes: readonly string[]) {
    this.#sim = sim
    this.#random = random
    this.#nodes = nodes
    this.chronicle = { sent: new Map(), runs: [], gaps: [], faults: [], isOrdered: random.below(4) > 0 }
  }

  get joined(): string[] {
    return [...this.members].flatMap(([name, { subscription }]) => (subscription ? [name] : []))
  }

  join(name: string, client?: Client): void {
    const sim = this.#sim
    const { runs, gaps, isOrdered } = this.chronicle
    const member: Member = { client, since: sim.now }
    const longestMs = this.#pick(HANDLER_MS)
    const handle = async (value: number) => {
      const run = { value, startedAt: sim.now, endedAt: Number.POSITIVE_INFINITY }
      runs.push(run)
      if (longestMs > 0) await sim.sleep(this.#random.below(longestMs), name)
      run.endedAt = sim.now
    }
    const onGap = (gap) => gaps.push({ ...gap, at: sim.now })
    const options = { group: 'mail', concurrency: this.#pick([1, 1, 4]), onGap }
    this.members.set(name, member)
    const joined = (client ?? sim.node(name)).subscribe('orders/+', handle, {
      ...options,
      ...(isOrdered && { orderBy: 'topic' as const }),
    })
    joined.then(
      (subscription) => Object.assign(member, { subscription }),
      () => this.members.delete(name),
    )
  }

  async addClient(): Promise<void> {
    this.#clients += 1
    const seeds = [this.#pick(this.#nodes), ...PUBLISHERS]
    this.join(`client-${this.#clients}`, await this.#sim.client({ seeds: [...new Set(seeds)] }))
  }

  publish(): void {
    const sim = this.#sim
    const from = this.#pick(PUBLISHERS)
    const burst = this.#random.below(25) === 0 ? 25 : 1
    for (let count = this.#out.has(from) ? 0 : burst; count > 0; count -= 1) {
      const node = sim.node(from)
      const [value, at, topic] = [++this.#value, sim.now, `orders/${this.#random.below(6)}`]
      const note = ({ seq }) =>
        this.chronicle.sent.set(value, { from, incarnation: node.incarnation, topic, seq, at })
      node.publish(topic, value).then(note, () => {})
    }
    sim.after(this.#random.below(PUBLISH_MS), () => this.isPublishing && this.publish())
  }

  /** Something that is no fault. */
  async change(): Promise<void> {
    const sim = this.#sim
    const [victim, second] = this.#victims()
    const member = this.members.get(victim)
    const kind = this.#random.below(4)
    if (kind === 0 && this.#clients < 5) await this.addClient()
    else if (member?.client !== undefined) {
      this.members.delete(victim)
      await sim.settle(member.client.close())
    } else if (kind === 1 && member?.subscription !== undefined) {
      member.subscription.close()
      this.members.delete(victim)
      await sim.run(this.#random.below(200))
      this.join(victim)
    } else if (victim !== undefined) {
      const names = kind === 2 && this.#nodes.includes(second) ? [victim, second] : [victim]
      const closed = names.map((name) => this.#leave(name) && sim.node(name).close({ drain: 3000 }))
      for (const name of names) await sim.stop(name)
      await sim.settle(Promise.all(closed))
      await sim.run(this.#random.below(500))
      for (const name of names) await this.#return(name)
    }
  }

  async harm(): Promise<void> {
    const sim = this.#sim
    const fault = { from: sim.now, to: Number.POSITIVE_INFINITY }
    const ms = this.#pick([100, 800, 2500, 6000])
    const kind = this.#random.below(4)
    this.chronicle.faults.push(fault)
    if (kind === 0) await this.#crash(ms)
    else {
      const all = this.#shuffled([...new Set([...this.#nodes, ...this.members.keys()])])
      const [one, other] = all
      if (kind === 1) sim.partition(all.slice(0, 1 + this.#random.below(3)), all.slice(3))
      else if (kind === 2) sim.cut(one, other)
      else if (this.#out.add(one)) sim.pause(one)
      await sim.run(ms / 2)
      if (kind !== 3 && this.#random.below(3) === 0) await this.#crash(ms / 2)
      else await sim.run(ms / 2)
      if (kind === 3 && this.#out.delete(one)) sim.resume(one)
      sim.heal()
    }
    fault.to = sim.now
  }

  async #crash(ms: number): Promise<void> {
    const names = this.#victims()
      .filter((name) => !PUBLISHERS.includes(name))
      .slice(0, this.#pick([1, 1, 2, 3]))
    for (const name of names) if (this.#leave(name)) this.#sim.crash(name)
    await this.#sim.run(ms)
    for (const name of names) if (this.#nodes.includes(name)) await this.#return(name)
  }

  #leave(name: string): true {
    this.members.delete(name)
    this.#out.add(name)
    return true
  }

  async #return(name: string): Promise<void> {
    await this.#sim.restart(name)
    this.#out.delete(name)
    if (name.length === 1 && name !== 'k') this.join(name)
  }

  /**
   * The processes that may end, in random order. One member that has joined is not among them. One that came
   * just before or during a fault may have founded a group of its own, so it counts only after a calm time.
   */
  #victims(): string[] {
    const { now } = this.#sim
    const hasMet = (name: string): boolean => {
      const { since } = this.members.get(name)
      return this.chronicle.faults.every(
        ({ from, to }) => from > since + MEET_MS / 10 || to < since - MEET_MS || now > to + MEET_MS,
      )
    }
    const spared = this.#pick(this.joined.filter(hasMet))
    if (spared === undefined) return []
    const all = [...new Set([...this.#nodes, ...this.joined])]
    // Both seeds are never down at once.
    return this.#shuffled(all.filter((name) => name !== spared && name !== PUBLISHERS[0]))
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]
  }

  #shuffled(names: readonly string[]): string[] {
    const keys = new Map(names.map((name) => [name, this.#random.below(2 ** 30)]))
    return names.toSorted((one, other) => keys.get(one) - keys.get(other))
  }
}
