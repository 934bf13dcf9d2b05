/**
 * Gets the jobs of one verb done. A job that certainly did not run goes to another member. One that may have
 * run does so only when it is idempotent, and only a few times (V3, V6).
 */

import type { ErrorCode, ZmqnetError } from '../../errors.ts'
import type { PeerView } from '../../node/api/views.ts'
import { closedError, type Host, wasInterrupted } from '../../node/host.ts'
import type { Job, Try } from './job.ts'
import type { Line } from './line.ts'
import { Pool } from './pool.ts'
import type { Provider } from './provider.ts'
import { Waiting, type WaitingParts } from './waiting.ts'

/** Failures of one member that say nothing about the others. */
const MOVES: ReadonlySet<ErrorCode> = new Set([
  'NOT_SENT',
  'QUEUE_FULL',
  'TIMEOUT',
  'PEER_RESTARTED',
  'PEER_DOWN',
  'UNKNOWN_VERB',
  'OVERLOADED',
  'FORGOTTEN',
  'REJECTED',
] satisfies ErrorCode[])

/** How often the room that comes with time is looked for, while jobs wait or a member hangs. */
const LOOK_MS = 50
/** Errors are slow to make. More in one turn would delay the jobs that can still be done. */
const MAX_SHED = 256

export class Dispatcher {
  readonly pool: Pool
  readonly waiting: Waiting
  readonly #host: Host
  /** The tries that get a copy when their member hangs. */
  readonly #copyable = new Set<Try>()
  #count = 0
  #isAnyHung = false
  #isLooking = false
  #isClosed = false
  /** How many jobs were refused for lack of time in this turn. */
  #shed = 0

  constructor(parts: WaitingParts, verb: string) {
    this.#host = parts.host
    this.pool = new Pool(parts.host, verb)
    this.waiting = new Waiting(parts, this.pool)
  }

  add(job: Job): void {
    this.#count += 1
    job.number = this.#count
    const provider = this.waiting.size === 0 ? this.pool.choose(job.madeAt, job) : undefined
    if (provider !== undefined) this.#start(job.madeAt, job, provider)
    else {
      this.waiting.add(job)
      if (job.before === undefined) this.serve()
    }
  }

  update(handling: readonly PeerView[]): void {
    this.#isAnyHung = handling.some(({ hung }) => hung)
    if (this.pool.update(handling)) for (const job of this.waiting.takeAll()) this.waiting.add(job)
    this.serve()
  }

  /** Gives the jobs that wait to members that have room, the oldest first. */
  serve(): void {
    if (this.waiting.size === 0 && !(this.#isAnyHung && this.#copyable.size > 0)) return
    const { now } = this.#host
    if (this.#isAnyHung) this.#copy(now)
    const open = new Set(this.waiting.lines())
    for (let job = oldestOf(open); job !== undefined && this.#shed < MAX_SHED; job = oldestOf(open)) {
      const line = job.line as Line<Job>
      const provider = this.pool.choose(now, job)
      if (provider === undefined) open.delete(line)
      else if (!this.#sheds(now, job, line)) {
        this.waiting.remove(job)
        this.#start(now, job, provider)
      }
    }
    if (this.#isLooking) return
    this.#isLooking = true
    this.#host.after(LOOK_MS, () => {
      this.#isLooking = false
      this.serve()
    })
  }

  /** Refuses a job that would end too late, when a younger one can use its place (V8). */
  #sheds(now: number, job: Job, line: Line<Job>): boolean {
    if (job.isAhead) job.restartClock(now)
    const isLate = job.deadlineAt - now < this.pool.durations.neededMs(job.wholeMs)
    // The last job of a burst is as hopeless as those before it.
    line.isShedding = isLate && (job.behind !== undefined || line.isShedding)
    if (!line.isShedding && now < job.deadlineAt) return false
    this.waiting.giveUp(job)
    line.isShedding = line.first !== undefined
    this.#shed += 1
    if (this.#shed > 1) return true
    this.#host.inNextTurn(() => {
      this.#shed = 0
      this.serve()
    })
    return true
  }

  /** A long synchronous job looks hung, too. So copies go before other jobs only when it is overdue (V11). */
  #copy(now: number): void {
    const overdueMs = 2 * this.pool.durations.percentile(0.99) || Number.POSITIVE_INFINITY
    for (const { job, provider, startedAt } of this.#copyable) {
      if (!provider.view.hung || job.hasCopy || (job.lost?.length ?? 0) + 2 > job.maxRuns) continue
      if (this.waiting.size > 0 && now - startedAt < overdueMs) continue
      const other = this.pool.choose(now, job)
      if (other === undefined || other.isFailing || other.isStalled(now)) continue
      job.hasCopy = true
      this.#start(now, job, other)
    }
  }

  #start(now: number, job: Job, provider: Provider): void {
    const routed: Try = {
      job,
      provider,
      startedAt: now,
      stalledMs: this.#host.stalledMs(now),
      cancel: undefined,
    }
    if (job.options.idempotent === true && job.key === undefined) {
      job.tries = [...(job.tries ?? []), routed]
      this.#copyable.add(routed)
    }
    provider.began(now, job.weightBytes)
    job.aloneSince = undefined
    const deadline = Math.max(1, (job.endsAt ?? job.deadlineAt) - now)
    const options = {
      ...job.options,
      to: provider.view.name,
      whenDown: 'fail',
      deadline,
      routed,
      isInner: true,
    } as const
    this.#host.call(job.verb, job.snapshot, options).then(
      (reply) => {
        this.#end(routed)
        const endedAt = this.#host.now
        this.pool.succeeded(endedAt, routed)
        job.succeed(endedAt, reply)
        this.serve()
      },
      (error: ZmqnetError) => {
        this.#end(routed)
        if (!job.isSettled) this.#failed(routed, error)
        this.serve()
      },
    )
  }

  #end(ended: Try): void {
    const { job, provider } = ended
    provider.ended(job.weightBytes)
    if (job.tries === undefined) return
    job.tries = job.tries.filter((each) => each !== ended)
    this.#copyable.delete(ended)
  }

  #failed(tried: Try, error: ZmqnetError): void {
    const { job, provider } = tried
    const { code, outcome, safeToRetry } = error
    const { now } = this.#host
    if (code === 'HANDLER_FAILED' || code === 'TIMEOUT') this.pool.failed(now, tried)
    // It would have taken at least so long.
    if (code === 'TIMEOUT' || code === 'EXPIRED') this.pool.measure(now, tried)
    const isInterrupted = code === 'HANDLER_FAILED' && wasInterrupted(error.remote)
    if (isInterrupted) provider.refused(now, false)
    const goesOn = isInterrupted && job.options.idempotent === true && job.endsAt === undefined
    const mayHaveRun = outcome === 'unknown' || goesOn
    const hasOther = (job.tries?.length ?? 0) > 0
    const isOver = now >= job.deadlineAt || (job.lost?.length ?? 0) + Number(mayHaveRun) >= job.maxRuns
    const mayMove = goesOn || (safeToRetry && MOVES.has(code))
    if (hasOther ? outcome === 'handled' && !goesOn : isOver || !mayMove) {
      job.fail(() => error)
      return
    }
    const hasEnded = code === 'PEER_DOWN' || code === 'PEER_RESTARTED'
    const fate = goesOn
      ? `failed (${error.remote?.message})`
      : hasEnded
        ? 'ended while it had the call'
        : 'did not answer'
    if (mayHaveRun) job.lost = [...(job.lost ?? []), `"${provider.view.name}" ${fate}`]
    provider.refused(now, code === 'OVERLOADED' || code === 'QUEUE_FULL')
    if (hasOther) job.hasCopy = mayHaveRun
    else if (this.#isClosed) this.#refuseClosed(job)
    else this.waiting.add(job)
  }

  close(): void {
    this.#isClosed = true
    for (const job of this.waiting.takeAll()) this.#refuseClosed(job)
  }

  #refuseClosed(job: Job): void {
    job.fail(() => closedError(`call "${job.verb}"`, this.#host.name))
  }
}

function oldestOf(lines: Iterable<Line<Job>>): Job | undefined {
  let oldest: Job | undefined
  for (const { first } of lines)
    if (first !== undefined && first.number <= (oldest ?? first).number) oldest = first
  return oldest
}
