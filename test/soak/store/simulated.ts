/** The proof in the simulator, where a seed repeats a run exactly. Its engine makes some commits late. */

import type { Store } from '../../../src/features/store/api.ts'
import type { EngineSource } from '../../../src/features/store/engine.ts'
import { randomFor, type Simulation, simulate } from '../../../src/sim/index.ts'
import { faultsOfParties, PARTIES, SERVERS, type Stage, type Undo } from './faults.ts'
import type { Entry } from './history.ts'
import { PATIENT_MS, Party, recordBatches } from './party.ts'
import { changed, LATE_COMMITS, PLANTS, SLOW_COUNTERS } from './plants.ts'
import { type Plan, prove } from './prove.ts'
import type { Verdict } from './verdict.ts'

const MEMBERS = PARTIES.filter((name) => name !== 'client')

export async function proveSimulated(plan: Plan): Promise<Verdict> {
  const { seed, plant, forMs = 0 } = plan
  const change = plant === undefined ? LATE_COMMITS : PLANTS[plant].change
  const pause = (ms: number) => sim.sleep(ms)
  const wrapStore = (source: EngineSource) => changed(changed(source, SLOW_COUNTERS, pause), change, pause)
  const sim: Simulation = await simulate({ seed, nodes: MEMBERS, store: SERVERS, wrapStore })
  const stage = new SimulatedStage(sim, plan.paceMs)
  const cutFromEngine = (server: string): Undo => {
    sim.cutStore(server)
    return () => sim.mendStore(server)
  }
  const faults = faultsOfParties(stage, randomFor(seed, 'victims'), cutFromEngine)
  for (const name of PARTIES) await stage.start(name)
  const verdict = await sim.settle(prove(stage, [faults], plan), forMs + 10 * PATIENT_MS)
  await sim.close()
  return verdict
}

class SimulatedStage implements Stage {
  readonly #sim: Simulation
  readonly #paceMs: number
  readonly #entries: Entry[] = []
  readonly #parties = new Map<string, Party>()
  #lives = 0
  #clients = 0
  #readings = 0

  constructor(sim: Simulation, paceMs: number) {
    this.#paceMs = paceMs
    this.#sim = sim
  }

  /** Much happens in one virtual millisecond, and the fraction keeps its order. */
  now(): number {
    this.#readings += 1
    return this.#sim.now + this.#readings / 1e8
  }

  pause(ms: number): Promise<void> {
    return this.#sim.sleep(ms)
  }

  record(entry: Entry): void {
    this.#entries.push(entry)
  }

  history(): readonly Entry[] {
    return this.#entries
  }

  async start(name: string): Promise<void> {
    if (name === 'client') this.#clients += 1
    const { store } = name === 'client' ? await this.#sim.client({ seeds: MEMBERS }) : this.#sim.node(name)
    if (name !== 'client') recordBatches(this.#sim.node(name), (entry) => this.record(entry))
    this.#newParty(name, store).start()
  }

  async nextHold(name: string): Promise<void> {
    const isLate = await Promise.race([this.#party(name).nextHold(), this.pause(PATIENT_MS).then(() => true)])
    if (isLate) throw new Error(`${name} did not get to write under a lock`)
  }

  kill(name: string): Undo {
    this.#party(name).stop()
    this.#sim.crash(this.#hostOf(name))
    return async () => {
      if (name !== 'client') await this.#sim.restart(name)
      await this.start(name)
    }
  }

  freeze(name: string): Undo {
    this.#sim.pause(this.#hostOf(name))
    return () => this.#sim.resume(this.#hostOf(name))
  }

  cutFromMesh(name: string): Undo {
    const others = PARTIES.filter((other) => other !== name).map((other) => this.#hostOf(other))
    this.#sim.partition([this.#hostOf(name)], others)
    return () => this.#sim.heal()
  }

  catchUp(name: string): Promise<void> {
    return this.#party(name).catchUp()
  }

  async killAllAndRead(): Promise<void> {
    for (const name of PARTIES) this.kill(name)
    const [reader = ''] = SERVERS
    await this.#sim.restart(reader)
    await this.#newParty(reader, this.#sim.node(reader).store).readAll()
  }

  #newParty(name: string, store: Store): Party {
    this.#lives += 1
    const [life, host] = [`${name}${this.#lives}`, this.#hostOf(name)]
    const party = new Party({
      name,
      index: PARTIES.indexOf(name),
      life,
      store,
      random: randomFor(this.#sim.seed, life),
      paceMs: this.#paceMs,
      now: () => this.now(),
      pause: (ms) => this.#sim.sleep(ms, host),
      record: (entry) => this.record(entry),
    })
    this.#parties.set(name, party)
    return party
  }

  #party(name: string): Party {
    return this.#parties.get(name) as Party
  }

  #hostOf(name: string): string {
    return name === 'client' ? `client-${this.#clients}` : name
  }
}
