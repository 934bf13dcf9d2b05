/**
 * Real processes under fire. This process asks two callees through proxies that delay,
 * stall, cut and reset their connections. One callee is killed every few seconds and started again. After
 * each round of half a minute the network is calm, and everything that was asked is judged: no request ran
 * twice, and each outcome was honest. The memory of this process and of the callee that lives on must not
 * grow from round to round.
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { seededRandom } from '../../../src/base/random.ts'
import { Authority, createNode, type LoadedPeers, type Node, ZmqnetError } from '../../../src/index.ts'
import { type Running, startScript } from '../../support/child.ts'
import { peersOf, portOf, rerouted } from '../../support/mesh.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { below, named } from '../subject.ts'
import type { Task } from './callee.ts'

const ROUND_MS = 30_000
const DEADLINE_MS = 8000
/** A request may settle so long after its deadline: the event loop of a busy machine is late. */
const LATE_MS = 500
const READY_MS = 30_000
/** The first rounds fill caches and compile code; they do not count for growth. */
const WARM_ROUNDS = 3
/** The share of the requests that must be answered. */
const LEAST_ANSWERED = 0.75
const MAX_GROWTH = 1.2
const MAX_GROWTH_BYTES = 4 * 1024 * 1024

/** One request, as its caller saw it. */
interface Asked {
  readonly idempotent: boolean
  /** The run of the callee that answered; an error; nothing as long as it has not settled. */
  end?: string | ZmqnetError
  lateMs?: number
}

/** What is held after a round. */
type Held = Readonly<Record<'here' | 'callee' | 'descriptors', number>>

class Torture {
  readonly faults: string[] = []
  asked = 0
  answered = 0
  kills = 0
  readonly #folder = mkdtempSync(join(tmpdir(), 'zmqnet-torture-'))
  readonly #children = new Map<string, Running>()
  readonly #proxies: TcpProxy[] = []
  #node: Node | undefined
  #peers: LoadedPeers = { peers: [] }
  readonly #random: () => number
  readonly #verb: string
  readonly #options: object

  constructor({ seed, plant, sockets, isSecure }) {
    // With one invitation for all, addresses need no keys.
    this.#options = { sockets, invite: isSecure ? Authority.create('zmqnet').invite('*').line : undefined }
    this.#random = seededRandom(seed).next
    this.#verb = plant === undefined ? 'work' : named({ 'wrong-verb': 'wrok' }, plant)
  }

  async start(): Promise<void> {
    this.#peers = await peersOf(['alpha', 'bravo', 'charlie'])
    const addresses: Record<string, string> = {}
    for (const name of ['bravo', 'charlie']) {
      const proxy = await TcpProxy.open(portOf(this.#peers, name))
      this.#proxies.push(proxy)
      addresses[name] = proxy.address
      await this.#startCallee(name)
    }
    this.#node = await createNode({
      ...this.#options,
      name: 'alpha',
      peers: rerouted(this.#peers, addresses),
    })
  }

  async close(): Promise<void> {
    await this.#node?.close({ drain: 0 })
    for (const child of this.#children.values()) child.kill('SIGKILL')
    await Promise.all(this.#proxies.map((proxy) => proxy.close()))
    rmSync(this.#folder, { recursive: true, force: true })
  }

  /** One round of fire, then peace and judgement. */
  async round(node: Node, perSecond: number, roundMs: number): Promise<Held> {
    for (const name of this.#children.keys()) writeFileSync(this.#recordOf(name), '')
    const fire = new AbortController()
    // Each source of faults has its own numbers, so that a seed repeats them whatever the timing is.
    const own = () => seededRandom(Math.floor(2 ** 32 * this.#random())).next
    const random = own()
    const trouble = [
      this.#killAgainAndAgain(fire.signal, own()),
      ...this.#proxies.map((one) => worry(one, fire.signal, own())),
    ]
    const asked = new Map<string, Asked>()
    const pending: Promise<void>[] = []
    const startedAt = performance.now()
    for (let ms = 0; ms < roundMs; ms = performance.now() - startedAt) {
      while (asked.size < (ms / 1000) * perSecond) pending.push(this.#ask(node, asked, random))
      await pause(10)
    }
    fire.abort()
    await Promise.all(trouble)
    await Promise.race([Promise.all(pending), pause(DEADLINE_MS + READY_MS, undefined, { ref: false })])
    this.#judge(asked)
    await node.ready(READY_MS)
    const callee = Number(await node.call('memory', undefined, { to: 'charlie' }))
    globalThis.gc?.()
    return { here: process.memoryUsage().heapUsed, callee, descriptors: descriptors() }
  }

  get node(): Node {
    if (this.#node === undefined) throw new Error('start() comes first')
    return this.#node
  }

  async #ask(node: Node, all: Map<string, Asked>, random: () => number): Promise<void> {
    this.asked += 1
    const asked: Asked = { idempotent: random() < 0.1 }
    const task: Task = { id: String(this.asked), takeMs: random() < 0.05 ? 300 * random() : 0 }
    all.set(task.id, asked)
    const callee = this.asked % 2 === 0 ? 'bravo' : 'charlie'
    const { idempotent } = asked
    const dueAt = performance.now() + DEADLINE_MS
    const options = { timeout: 500, retries: 20, deadline: DEADLINE_MS, idempotent }
    try {
      asked.end = String(await node.call(this.#verb, task, { ...options, to: callee }))
      this.answered += 1
    } catch (error) {
      if (!(error instanceof ZmqnetError)) throw error
      asked.end = error
    }
    asked.lateMs = performance.now() - dueAt
  }

  #judge(all: ReadonlyMap<string, Asked>): void {
    const runs = new Map<string, string[]>()
    for (const name of this.#children.keys()) {
      for (const line of readFileSync(this.#recordOf(name), 'utf8').split('\n').slice(0, -1)) {
        const [id = '', incarnation = ''] = line.split(' ')
        runs.set(id, [...(runs.get(id) ?? []), incarnation])
      }
    }
    for (const [id, asked] of all) {
      const fault = faultOf(asked, runs.get(id) ?? [])
      if (fault !== undefined) this.faults.push(`request ${id} ${fault}`)
    }
  }

  async #killAgainAndAgain(signal: AbortSignal, random: () => number): Promise<void> {
    while (await goesOn(2000 + 4000 * random(), signal)) {
      await this.#children.get('bravo')?.end()
      this.kills += 1
      await pause(1000 * random())
      await this.#startCallee('bravo')
    }
  }

  async #startCallee(name: string): Promise<void> {
    const order = { ...this.#options, name, peers: this.#peers, recordPath: this.#recordOf(name) }
    const child = startScript(undefined, new URL('./callee.js', import.meta.url), [JSON.stringify(order)])
    this.#children.set(name, child)
    await child.message()
  }

  #recordOf(name: string): string {
    return join(this.#folder, name)
  }
}

/** What is wrong with a request that ran in these runs of its callee. */
function faultOf({ end, idempotent, lateMs = 0 }: Asked, runs: readonly string[]): string | undefined {
  if (end === undefined) return 'never settled'
  if (lateMs > LATE_MS) return `settled ${Math.round(lateMs)} ms after its deadline`
  if (new Set(runs).size < runs.length) return 'ran twice in one run of its callee'
  if (runs.length > 1 && !idempotent) return 'ran in two runs of its callee, and is not idempotent'
  if (typeof end === 'string') return runs.includes(end) ? undefined : 'has an answer, and did not run'
  const wasPromised = end.outcome === 'not-sent' || end.outcome === 'rejected' || end.safeToRetry
  return wasPromised && runs.length > 0 && !idempotent
    ? `ran, and ended as ${end.outcome} (${end.code})`
    : undefined
}

/** Does something bad to a proxy's connections every second or so. */
async function worry(proxy: TcpProxy, signal: AbortSignal, random: () => number): Promise<void> {
  const troubles = ['stall', 'cut', 'drop', 'reset', 'halfClose', 'delay'] as const
  while (await goesOn(200 + 1600 * random(), signal)) {
    const trouble = troubles[Math.floor(random() * troubles.length)] ?? 'drop'
    if (trouble === 'delay') proxy.delayMs = 50
    else proxy[trouble]()
    await pause(1000 * random())
    proxy.delayMs = 0
    proxy.mend()
    proxy.resume()
  }
}

/** Waits; gives whether the fire still burns. */
async function goesOn(waitMs: number, signal: AbortSignal): Promise<boolean> {
  await pause(waitMs, undefined, { signal }).catch(() => undefined)
  return !signal.aborted
}

function descriptors(): number {
  return process.platform === 'linux' ? readdirSync('/proc/self/fd').length : 0
}

/** What grew between two rounds. */
function growth(before: Held, after: Held): string[] {
  const grew = (name: keyof Held, least: number): boolean =>
    after[name] > before[name] * MAX_GROWTH && after[name] > before[name] + least
  return [
    ...(grew('here', MAX_GROWTH_BYTES) ? ['the memory of the caller grew'] : []),
    ...(grew('callee', MAX_GROWTH_BYTES) ? ['the memory of the callee grew'] : []),
    ...(grew('descriptors', 10) ? ['the open files of the caller grew'] : []),
  ]
}

export const shortfalls = (counts, { size, seconds }) =>
  below(counts, { answered: LEAST_ANSWERED * size * seconds, kills: seconds / 15 })

export async function play(plan) {
  const torture = new Torture(plan)
  try {
    await torture.start()
    const held: Held[] = []
    const rounds = Math.max(1, Math.round((plan.seconds * 1000) / ROUND_MS))
    for (let round = 1; round <= rounds; round += 1) {
      const now = await torture.round(torture.node, plan.size, (plan.seconds * 1000) / rounds)
      held.push(now)
      const { asked, answered, kills, faults } = torture
      const sums = `${asked} asked, ${answered} answered, ${kills} kills, ${faults.length} faults`
      const memory = `heap ${(now.here / 1e6).toFixed(1)} and ${(now.callee / 1e6).toFixed(1)} MB`
      process.stdout.write(`round ${round} of ${rounds}: ${sums}; ${memory}, ${now.descriptors} files\n`)
    }
    if (rounds > WARM_ROUNDS + 1) torture.faults.push(...growth(held[WARM_ROUNDS], held.at(-1)))
    else process.stdout.write(`Growth was not judged: that needs ${WARM_ROUNDS + 2} rounds\n`)
    const { asked, answered, kills, faults } = torture
    return { findings: faults, counts: { asked, answered, kills } }
  } finally {
    await torture.close()
  }
}
