/**
 * Runs a workload with one process for each node (real-process.ts), over TCP on the loopback interface. The
 * seed decides only the plan.
 */

import { randomUUID } from 'node:crypto'
import { EventEmitter, once, setMaxListeners } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Authority } from '../../../src/keys/authority.ts'
import { randomFor } from '../../../src/sim/index.ts'
import { type Running, startScript } from '../../support/child.ts'
import { machineNow } from '../../support/machine-clock.ts'
import { peersOf } from '../../support/mesh.ts'
import type { Figure, Recorded, Workload, World } from './workload.ts'

const SCALE = 10
/** After this time a process is killed, so that a workload that hangs fails. */
const MAX_PROCESS_MS = 300_000

export async function runReal(workload: Workload, seed: number): Promise<Figure[]> {
  const processes = new Processes(workload)
  const world: World = {
    scale: SCALE,
    isReal: true,
    random: randomFor(seed, 'test'),
    now: machineNow,
    sleep,
    ask: (name, order, ...args) => processes.tell(name, 'ask', [order, args]),
    start: (names) => processes.start(names),
    stop: (name, drain) => processes.stop(name, { drain }),
    kill: (names) => processes.kill(names),
    freeze: (name, ms) => processes.freeze(name, ms),
    restart: async (name, drain) => {
      await processes.stop(name, { drain })
      await processes.start([name])
    },
    records: async (kind) => (await processes.records()).filter((each) => each.kind === (kind ?? each.kind)),
  }
  try {
    if (workload.isSecure) await processes.invite(workload.nodes)
    if (workload.nodes.length > 0) await processes.start(workload.nodes)
    return await workload.plan(world)
  } finally {
    processes.end()
  }
}

/** Only Linux has this list. */
export function childrenOf(pid: number): number[] {
  const path = `/proc/${pid}/task/${pid}/children`
  return existsSync(path) ? (readFileSync(path, 'utf8').match(/\d+/g) ?? []).map(Number) : []
}

class Processes {
  readonly #workload: Workload
  readonly #network = `work-${randomUUID().slice(0, 8)}`
  readonly #authority = Authority.create(this.#network)
  readonly #folder = mkdtempSync(join(tmpdir(), 'zmqnet-workload-'))
  readonly #children = new Map<string, Running>()
  /** Each fails the open orders of a process that is killed. */
  readonly #lives = new Map<string, AbortController>()
  /** Emits each answer under its number, and "error" when a process ends unasked. */
  readonly #answers = new EventEmitter().setMaxListeners(0).on('error', () => undefined)
  readonly #records: Recorded[][] = []
  readonly #seeds: string[] = []
  readonly #invitations = new Map<string, string>()
  #count = 0
  #isOver = false

  constructor(workload: Workload) {
    this.#workload = workload
  }

  async invite(names: readonly string[]): Promise<void> {
    for (const { name, address } of (await peersOf(names)).peers)
      this.#invitations.set(name, this.#authority.invite(name, { address }).line)
  }

  /** All programs are loaded first, so that their nodes really start together. */
  async start(names: readonly string[]): Promise<void> {
    if (this.#isOver) return
    for (const name of names) this.#fork(name)
    const { name: title, module, setupOf } = this.#workload
    await Promise.all(names.map((name) => this.tell(name, 'load', [{ title, module, ...setupOf?.(name) }])))
    const plain = { network: this.#network, bind: '127.0.0.1:0', seeds: this.#seeds }
    const start = (name = '') => {
      const store = this.#workload.store?.includes(name) ? { dir: join(this.#folder, 'store') } : undefined
      const { client, options: own } = setupOf?.(name) ?? {}
      if (client) return this.tell(name, 'start', [{ ...this.#clientOptions(name, client), ...own }, SCALE])
      const options = this.#workload.isSecure ? { invite: this.#invitations.get(name) } : plain
      return this.tell(name, 'start', [{ ...options, ...own, name, store }, SCALE])
    }
    const rest = [...names]
    if (this.#seeds.length === 0) this.#seeds.push(await start(rest.shift()))
    await Promise.all(rest.map(start))
  }

  #clientOptions(name: string, rights: object) {
    if (!this.#workload.isSecure) return { network: this.#network, seeds: this.#seeds }
    return { invite: this.#authority.invite(name, { client: true, ...rights }).line }
  }

  async stop(name: string, options: { drain?: number }): Promise<void> {
    this.#records.push(await this.tell(name, 'stop', [options]))
    this.kill([name])
  }

  kill(names: readonly string[]): void {
    const children = names.flatMap((name) => this.#children.get(name) ?? [])
    // The process of LMDB would finish the writes of a node that has died.
    for (const pid of children.flatMap((child) => childrenOf(child.process.pid))) {
      try {
        process.kill(pid, 'SIGKILL')
      } catch {
        // It has just ended by itself.
      }
    }
    for (const child of children) child.kill('SIGKILL')
    for (const name of names) {
      this.#children.delete(name)
      this.#lives.get(name)?.abort()
    }
    if (this.#children.size === 0) this.#seeds.length = 0
  }

  async freeze(name: string, ms: number): Promise<void> {
    const child = this.#children.get(name)
    if (!child?.kill('SIGSTOP')) throw new Error(`"${name}" does not run`)
    await sleep(ms)
    child.kill('SIGCONT')
  }

  async tell(name: string, command: string, args: unknown[]): Promise<never> {
    const child = this.#children.get(name)
    if (!child?.process.connected) throw new Error(`"${name}" does not run`)
    this.#count += 1
    child.process.send({ number: this.#count, command, args })
    const [value] = await once(this.#answers, String(this.#count), { signal: this.#lives.get(name)?.signal })
    return value as never
  }

  async records(): Promise<Recorded[]> {
    for (const name of this.#children.keys()) this.#records.push(await this.tell(name, 'records', []))
    return this.#records.flat()
  }

  end(): void {
    this.#isOver = true
    for (const child of this.#children.values()) child.kill('SIGKILL')
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 })
  }

  #fork(name: string): void {
    const child = startScript(undefined, new URL('./real-process.js', import.meta.url), [], {
      env: { ZMQNET_STATE_DIR: join(this.#folder, name) },
      execArgv: ['--expose-gc'],
      timeout: MAX_PROCESS_MS,
    })
    const life = new AbortController()
    setMaxListeners(0, life.signal)
    const fail = (how: unknown) =>
      life.signal.aborted || this.#answers.emit('error', new Error(`"${name}" ended with ${how}`))
    child.process.on('message', ([number, value]: unknown[]) => this.#answers.emit(String(number), value))
    child.process.on('error', fail).on('exit', (code, signal) => fail(signal ?? `code ${code}`))
    this.#children.set(name, child)
    this.#lives.set(name, life)
  }
}
