/**
 * The proof of jobs in real processes. A member and a client add jobs, while both runners and both producers
 * restart in turn, and then the runner gets SIGKILL. Where the engine has a standby, it first fails over. One
 * job runs through all of it. The workers stay, so the promise allows no repeat.
 */

import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { peersOf } from '../../support/mesh.ts'
import { openEngine } from '../engines.ts'
import { PartyProcesses } from '../parties.ts'
import { Ledger, LONG_JOB, nowMs } from './ledger.ts'
import type { Order, Role } from './party-process.ts'

const RUNNERS = ['runner-1', 'runner-2']
const WORKERS = ['worker-1', 'worker-2']
const PRODUCERS = ['producer', 'client']
/** "runner" is the one that made the latest call, and "standby" the other one. */
const STEPS = [
  ['standby', 'SIGTERM'],
  ['runner', 'SIGTERM'],
  ['producer', 'SIGTERM'],
  ['client', 'SIGTERM'],
  ['runner', 'SIGKILL'],
] as const
/** From the loss of a primary to the promotion. As at a managed service, it outlasts the runner's lock. */
const FAILOVER_MS = 20_000
/** Ends a proof that hangs. */
const PATIENCE_MS = 180_000

export interface Size {
  /** An even number. */
  readonly jobs: number
  /** The long job takes at least this time. */
  readonly longMs: number
}

export interface RealVerdict {
  readonly findings: string[]
  /** For each step, the jobs that were running, and that were still to be added in it. */
  readonly steps: { readonly name: string; readonly running: number; readonly unadded: number }[]
  readonly counts: Record<string, number>
}

/** The ledger stays in the folder. */
export async function proveReal(engine: string, size: Size, folder: string): Promise<RealVerdict> {
  const ledger = new Ledger(join(folder, 'ledger.jsonl'))
  const peers = await peersOf([...RUNNERS, ...WORKERS, 'producer'])
  const { place, cluster } = await openEngine(engine, folder, { electionMs: 1000 })
  const failOver =
    'url' in place ? () => cluster.failOver(() => pause(FAILOVER_MS)).then(() => cluster.heal()) : undefined
  const stage = new Stage({ peers, place, ledger: ledger.path })
  try {
    await Promise.all([...RUNNERS, ...WORKERS].map((name) => stage.start(name)))
    await Promise.all(PRODUCERS.map((name) => stage.start(name)))
    const steps = await strike(stage, ledger, { ...size, failOver })
    return { steps, ...judge(ledger, size) }
  } finally {
    await stage.close()
    await cluster?.close()
  }
}

async function strike(
  stage: Stage,
  ledger: Ledger,
  { jobs, longMs, failOver }: Size & { readonly failOver: (() => Promise<void>) | undefined },
): Promise<RealVerdict['steps']> {
  const until = async (what: string, condition: (entries: ReturnType<Ledger['read']>) => boolean) => {
    for (const endsAt = nowMs() + PATIENCE_MS; !condition(ledger.read()); await pause(50))
      if (nowMs() > endsAt) throw new Error(`No ${what}: ${JSON.stringify(judge(ledger, { jobs }).counts)}`)
  }
  stage.tell(['producer'], 'long')
  await until('start of the long job', ({ start }) => start.length > 0)
  const endsAt = nowMs() + longMs
  const planned = failOver === undefined ? STEPS : ([['store', 'failover'], ...STEPS] as const)
  const share = jobs / planned.length
  const steps = []
  for (const [index, [role, signal]] of planned.entries()) {
    const order = { addUpTo: Math.round(((index + 1) * share) / PRODUCERS.length) }
    const total = order.addUpTo * PRODUCERS.length
    stage.tell(PRODUCERS, order)
    await until(`jobs before step ${index + 1}`, ({ start }) => start.length > (index + 0.2) * share)
    const { start, end, added } = ledger.read()
    const runner = start.at(-1).from
    const name = { runner, standby: RUNNERS.find((each) => each !== runner) }[role] ?? role
    const unadded = total + 1 - added.length
    steps.push({ name: `${signal} of the ${role}`, running: start.length - end.length, unadded })
    await (signal === 'failover' ? failOver() : stage.restart(name, signal))
    if (PRODUCERS.includes(name)) stage.tell([name], order)
    await until(`adds after step ${index + 1}`, (entries) => entries.added.length > total)
  }
  await until('end of all jobs', ({ end }) => end.length >= jobs)
  await pause(Math.max(0, endsAt - nowMs()))
  stage.tell(WORKERS, 'release')
  // A job that is done in the store cannot start again, so the ledger is then complete.
  stage.tell(['producer'], 'read')
  await until('results', ({ done, wrong }) => done.length > jobs || wrong.length > 0)
  return steps
}

function judge(ledger: Ledger, { jobs }: Pick<Size, 'jobs'>): Omit<RealVerdict, 'steps'> {
  const { added, start, end, done, wrong, awaited, 'shared poll': sharedPolls } = ledger.read()
  const findings = wrong.map(({ id, text }) => `${id} ${text}`)
  if (added.length !== jobs + 1) findings.push(`${added.length} of ${jobs + 1} jobs were confirmed`)
  if (awaited.length === 0 || sharedPolls.length === 0) findings.push('no results were awaited together')
  for (const [kind, entries] of Object.entries({ start, end, done })) {
    const times = new Map(added.map(({ id }) => [id, 0]))
    for (const { id } of entries) times.set(id, (times.get(id) ?? 0) + 1)
    for (const [id, count] of times) if (count !== 1) findings.push(`${id} has ${count} entries "${kind}"`)
  }
  const [from, to] = [start, end].map((entries) => entries.find(({ id }) => id === LONG_JOB)?.at)
  const counts = {
    'confirmed jobs': added.length,
    'starts of a handler': start.length,
    'ends of a handler': end.length,
    'right results': done.length,
    'results awaited after their add': awaited.length,
    'polls for several results': sharedPolls.length,
    'seconds of the long job': Math.floor((to - from) / 1000),
  }
  return { findings, counts }
}

class Stage {
  readonly #shared: Omit<Role, 'name'>
  readonly #children = new PartyProcesses(new URL('./party-process.js', import.meta.url), PATIENCE_MS)

  constructor(shared: Omit<Role, 'name'>) {
    this.#shared = shared
  }

  async start(name: string): Promise<void> {
    // The restarts upgrade one runner from the last release.
    const isOld = name === RUNNERS[1] && this.#children.get(name) === undefined
    await this.#children.start({ ...this.#shared, name }, { isOld }).message('ready')
  }

  async restart(name: string, signal: NodeJS.Signals): Promise<void> {
    await this.#children.get(name).end(signal)
    await this.start(name)
  }

  tell(names: readonly string[], order: Order): void {
    for (const name of names) this.#children.get(name).process.send(order)
  }

  close(): Promise<void> {
    return this.#children.endAll()
  }
}
