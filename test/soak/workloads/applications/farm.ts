/**
 * The farm that several workloads share: callers give jobs to workers, and a job may ask an office for data
 * and publish its result. `Books` compares what the handlers did with what the callers were told.
 */

import type { CallOptions, ZmqnetError } from '../../../../src/index.ts'
import { type Figure, figure, none, type Place, type World } from '../workload.ts'

/** Records count for so long after the last outcome. No event says that a job will not run again. */
const AFTERMATH_MS = 2000

export interface Job {
  readonly id: number
  /** When it is called, from the start of its batch. */
  readonly afterMs: number
  readonly workMs: number
  readonly kind: 'waits' | 'computes' | 'nested'
}

export interface Result extends Job {
  readonly error?: Pick<ZmqnetError, 'code' | 'outcome'>
}

export type Farm = ReturnType<typeof farm>

/** The name of the node says its role. */
export function farm(place: Place, concurrency?: number) {
  const { node, record, sleep, now } = place
  let isBroken = false
  const work = async ({ id, workMs, kind }: Job): Promise<void> => {
    record('started', id)
    if (isBroken) throw new Error('The disk is full')
    if (workMs > 0) await (kind === 'computes' ? place.block(workMs) : sleep(workMs))
    if (kind === 'nested') await node.publish('results', await node.call('look-up', id))
    record('finished', id)
  }
  if (node.name.startsWith('worker')) node.handle('work', work, concurrency ? { concurrency } : {})
  if (node.name === 'office') {
    node.handle('look-up', (id: number) => id)
    void node.subscribe('results', (id: number) => record('heard', id))
  }
  return {
    ready: () => node.ready(),
    block: place.block,
    setBroken(value: boolean) {
      isBroken = value
    },
    /** Calls on schedule, however many calls are open. Then it is busy for `blockMs`. */
    async submit(jobs: Job[], { blockMs, ...options }: Submitting): Promise<Result[]> {
      const startedAt = now()
      const results: Promise<Result>[] = []
      for (const job of jobs) {
        const earlyMs = startedAt + job.afterMs - now()
        if (earlyMs > 0) await sleep(earlyMs)
        const failed = ({ code, outcome }: ZmqnetError): Result => ({ ...job, error: { code, outcome } })
        results.push(node.call('work', job, options).then(() => job, failed))
      }
      if (blockMs !== undefined) await place.block(blockMs)
      return await Promise.all(results)
    },
  }
}

type Submitting = Pick<CallOptions, 'deadline'> & { readonly blockMs?: number }

interface Batch extends Submitting {
  readonly count: number
  /** The jobs come at random times within this. Default: all in one turn. */
  readonly overMs?: number
  /** Durations vary by half of this in both directions. */
  readonly meanMs: number
  readonly kind?: Job['kind']
}

export class Books {
  readonly #world: World<Farm>
  #results: Result[] = []
  #count = 0

  constructor(world: World<Farm>) {
    this.#world = world
  }

  get succeeded(): number {
    return this.#results.filter(({ error }) => !error).length
  }

  failedWith(code: string): number {
    return this.#results.filter(({ error }) => error?.code === code).length
  }

  async ready(nodes: readonly string[]): Promise<void> {
    await Promise.all(nodes.map((name) => this.#world.ask(name, 'ready')))
  }

  async submit(caller: string, batch: Batch): Promise<Result[]> {
    const { count, overMs = 0, meanMs, kind = 'waits', ...options } = batch
    const { random } = this.#world
    const jobs = Array.from({ length: count }, (_, index) => ({
      id: this.#count + index,
      afterMs: Math.floor(random.next() * overMs),
      workMs: Math.round(meanMs * (0.5 + random.next())),
      kind,
    })).sort((one, other) => one.afterMs - other.afterMs)
    this.#count += jobs.length
    const results = await this.#world.ask(caller, 'submit', jobs, options)
    this.#results = this.#results.concat(results)
    return results
  }

  /** Each job was done once, or is known to have failed in its handler, or was refused without running. */
  async audit(): Promise<Figure[]> {
    await this.#world.sleep(AFTERMATH_MS)
    const started = await this.#counts('started')
    const finished = await this.#counts('finished')
    const heard = await this.#counts('heard')
    const where = (what: string, isWrong: (result: Result) => boolean): Figure =>
      none(
        what,
        this.#results.filter(isWrong).map(({ error }) => error?.code ?? 'succeeded'),
      )
    const figures = [
      figure('jobs that succeeded', this.#results.filter(({ error }) => !error).length, ['at least', 50]),
      where('ran twice', ({ id }) => Number(started[id]) > 1),
      where('outcome unknown', ({ error }) => error?.outcome === 'unknown'),
      where('outcome untrue', ({ id, error }) =>
        error ? ['not-sent', 'rejected'].includes(error.outcome) && started[id] !== 0 : finished[id] === 0,
      ),
    ]
    if (this.#results.some(({ kind }) => kind === 'nested'))
      figures.push(
        where(
          'published, but not heard once',
          ({ id, kind }) => kind === 'nested' && heard[id] !== finished[id],
        ),
      )
    return figures
  }

  noneFailed(results: readonly Result[] = this.#results): Figure {
    return none(
      `failed, of ${results.length}`,
      results.flatMap(({ error }) => error?.code ?? []),
    )
  }

  /** How much of a period the places spent on jobs whose callers got the result. */
  async capacity(what: string, { places, fromMs, untilMs }: Period): Promise<Figure> {
    const useful = new Map(this.#results.map(({ id, workMs, error }) => [id, error ? 0 : workMs]))
    let sumMs = 0
    for (const { id, atMs } of await this.#world.records('finished'))
      sumMs += Math.max(0, Math.min(atMs, untilMs) - Math.max(atMs - (useful.get(id) ?? 0), fromMs))
    return figure(what, (100 * sumMs) / (places * (untilMs - fromMs)), ['at least', 90])
  }

  async #counts(kind: string): Promise<Uint32Array> {
    const counts = new Uint32Array(this.#count)
    for (const { id } of await this.#world.records(kind)) counts[id] = (counts[id] ?? 0) + 1
    return counts
  }
}

interface Period {
  readonly places: number
  readonly fromMs: number
  readonly untilMs: number
}
