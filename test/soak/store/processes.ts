/** The stage of real processes: signals kill and freeze them, and proxies cut them off. */

import { appendFileSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { LoadedPeers } from '../../../src/index.ts'
import type { Running } from '../../support/child.ts'
import { freePorts, local, peersOf, portOf, rerouted, within } from '../../support/mesh.ts'
import type { Place } from '../engines.ts'
import { PartyProcesses } from '../parties.ts'
import { PARTIES, SERVERS, type Stage, type Undo, USERS } from './faults.ts'
import { type Entry, monotonicMs } from './history.ts'
import { PATIENT_MS } from './party.ts'
import type { Order, Role } from './party-process.ts'
import type { Plan } from './prove.ts'
import { Wires } from './wires.ts'

const MEMBERS = PARTIES.filter((name) => name !== 'client')
/** This member runs the last release, and shares the store with today's. */
const OLD_SERVER = 'charlie'

/** What is behind the serving members. */
export interface Backing {
  placeOf(server: string): Place
  /** Kills its processes, if it has any, and starts them again. */
  restart(): Promise<void>
}

export class ProcessStage implements Stage {
  readonly now = monotonicMs
  readonly pause = pause
  readonly #plan: Plan
  readonly #folder: string
  readonly #backing: Backing
  readonly #wires = new Wires()
  readonly #views = new Map<string, LoadedPeers>()
  readonly #advertised: Record<string, string> = {}
  readonly #children = new PartyProcesses(new URL('./party-process.js', import.meta.url), 2 * PATIENT_MS)
  /** The processes in which LMDB runs, by the names of their nodes. */
  readonly #enginePids = new Map<string, number | undefined>()
  readonly #frozenPids = new Set<number>()
  #lives = 0
  #cuts = 0
  /** A frozen process would not notice that this one has ended. */
  readonly #killFrozen = (): void => {
    for (const pid of this.#frozenPids) reaches(pid, 'SIGKILL')
  }

  /** The histories go into the folder. */
  constructor(plan: Plan, folder: string, backing: Backing) {
    this.#plan = plan
    this.#folder = folder
    this.#backing = backing
    process.once('exit', this.#killFrozen)
  }

  async start(): Promise<void> {
    const peers = await peersOf(MEMBERS)
    // A node also dials the address on a card, which would lead around a cut. So nobody listens there.
    for (const name of MEMBERS) this.#advertised[name] = local((await freePorts(1))[0])
    for (const name of PARTIES) {
      const addresses: Record<string, string> = {}
      for (const other of MEMBERS)
        if (other !== name) addresses[other] = await this.#wires.add([name, other], portOf(peers, other))
      this.#views.set(name, rerouted(peers, addresses))
    }
    await Promise.all(PARTIES.map((name) => this.#launch(name, 'start')))
  }

  async close(): Promise<void> {
    await this.#children.endAll()
    process.off('exit', this.#killFrozen)
    await this.#wires.close()
  }

  record(entry: Entry): void {
    appendFileSync(join(this.#folder, 'faults.jsonl'), `${JSON.stringify(entry)}\n`)
  }

  history(): Entry[] {
    return readdirSync(this.#folder)
      .filter((name) => name.endsWith('.jsonl'))
      .flatMap((name) => readFileSync(join(this.#folder, name), 'utf8').split('\n').slice(0, -1))
      .map((line) => JSON.parse(line))
  }

  nextHold(name: string): Promise<void> {
    return within(PATIENT_MS, this.#ask(name, 'nextHold'), `a write of ${name} under a lock`)
  }

  catchUp(name: string): Promise<void> {
    return this.#ask(name, 'catchUp')
  }

  async kill(name: string): Promise<Undo> {
    const child = this.#child(name)
    this.#enginePids.delete(name)
    await child.end()
    return () => this.#launch(name, 'start')
  }

  freeze(name: string): Undo {
    this.#child(name).kill('SIGSTOP')
    return () => this.#child(name).kill('SIGCONT')
  }

  cutFromMesh(name: string): Undo | undefined {
    this.#cuts += 1
    // Silence is the harder case for a holder: its writes arrive after it has lost the lock.
    return this.#wires.cut(name, USERS.includes(name) || this.#cuts % 2 === 0)
  }

  /** Kills or freezes the process in which LMDB runs for this member. Undefined when there is none. */
  signalEngine(name: string, signal: 'SIGKILL' | 'SIGSTOP'): Undo | undefined {
    const pid = this.#enginePids.get(name)
    if (pid === undefined || !reaches(pid, signal)) return undefined
    // Its node starts a new one.
    if (signal === 'SIGKILL') return () => undefined
    this.#frozenPids.add(pid)
    return () => this.#frozenPids.delete(pid) && reaches(pid, 'SIGCONT')
  }

  async killAllAndRead(): Promise<void> {
    await Promise.all(PARTIES.map((name) => this.kill(name)))
    await this.#backing.restart()
    await this.#launch(SERVERS[0] as string, 'readAll')
  }

  async #launch(name: string, order: Order): Promise<void> {
    this.#lives += 1
    const life = `${name}${this.#lives}`
    const role: Role = {
      name,
      life,
      seed: this.#plan.seed,
      paceMs: this.#plan.paceMs,
      hasCounters: this.#plan.hasCounters,
      plant: this.#plan.plant,
      historyPath: join(this.#folder, `${life}.jsonl`),
      peers: this.#views.get(name) as LoadedPeers,
      advertise: this.#advertised[name],
      place: SERVERS.includes(name) ? this.#backing.placeOf(name) : undefined,
    }
    this.#children.start(role, { isOld: name === OLD_SERVER && role.plant === undefined })
    const child = this.#child(name).process.on('message', (message: string | { enginePid?: number }) => {
      if (typeof message === 'object' && child.connected) this.#enginePids.set(name, message.enginePid)
    })
    await this.#child(name).message('ready')
    await this.#ask(name, order)
  }

  /** A process that has ended by itself fails the run here, at the latest when its watch is awaited. */
  async #ask(name: string, order: Order): Promise<void> {
    this.#child(name).process.send(order, () => undefined)
    await this.#child(name).message(order)
  }

  #child(name: string): Running {
    return this.#children.get(name) as Running
  }
}

/** False when the process has ended. */
function reaches(pid: number, signal: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, signal)
  } catch {
    return false
  }
}
