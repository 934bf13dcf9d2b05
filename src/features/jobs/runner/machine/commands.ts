/**
 * Executes commands on individual jobs of one verb, issued by producers or by the queue itself. Each round
 * looks up the jobs and then plans the writes (W2).
 */

import { Fifo } from '../../../../base/fifo.ts'
import type { StoredValue, StoreEntry } from '../../../store/api.ts'
import type { CommandReply } from '../../messages.ts'
import { changeKey, IdRecord, keyOf, Pointer, type StoredJob, waitingKeys } from '../../records.ts'
import type { Change, Read } from './round.ts'
import type { JobAttempt, RunningAttempts } from './running-attempts.ts'
import type { Correction } from './schedule-corrector.ts'
import * as to from './transitions.ts'

/** Maximum number of commands per round. */
export const MAX_COMMANDS = 256

export interface Command {
  /**
   * `change` applies a schedule's pending change, and `correct` its corrected time. `expire` removes a failed
   * job after its `keepFailed`.
   */
  readonly name: 'cancel' | 'retry' | 'promote' | 'replace' | 'change' | 'correct' | 'expire'
  readonly id: string
  /** For `replace`. */
  readonly job?: StoredJob | undefined
  readonly correction?: Correction
  /** For `expire`: the entry in `expiry`. */
  readonly expiry?: StoreEntry
  reply?(result: CommandReply): void
  /** Called instead of `reply` if the store will never accept the command's writes. */
  readonly onRefusal?: (reason: string) => void
  /** Set once the command's writes are planned. Until then, it has definitely had no effect. */
  isPlanned?: boolean
}

/** The queue operations that commands use. */
export interface CommandOutputs {
  readonly runs: RunningAttempts
  write(change: Change, onCommit?: () => void): void
  setAside(entry: StoreEntry, extra?: Pick<Change, 'delete' | 'onCommit' | 'onRefusal'>): void
  /** Evicts cached copies of the entry at `key`, because it may change. */
  invalidate(key: string): void
  /** Aborts the attempt of a cancelled job. */
  abort(run: JobAttempt): void
  scheduleChanged(): void
}

/** The stored records of the job that a command targets. */
interface Lookup {
  readonly command: Command
  record?: IdRecord | undefined
  /** The entry in `id`, if it is malformed or has a newer format. */
  malformed?: StoreEntry | undefined
  /** The entry of the waiting job or, for `retry`, of the failed job. */
  placed?: StoreEntry | undefined
  change?: StoreEntry | undefined
}

export class JobCommandQueue {
  readonly #verb: string
  readonly #out: CommandOutputs
  readonly #waiting = new Fifo<Command>()
  readonly #lookups = new Map<string, Lookup>()

  constructor(verb: string, out: CommandOutputs) {
    this.#verb = verb
    this.#out = out
  }

  get size(): number {
    return this.#waiting.size
  }

  add(command: Command): void {
    this.#waiting.push(command)
  }

  reads(): Read[] {
    const reads: Read[] = []
    // A round executes at most one command per job.
    for (let next = this.#waiting.first; next && !this.#lookups.has(next.id); next = this.#waiting.first) {
      if (this.#lookups.size === MAX_COMMANDS) break
      this.#waiting.shift()
      reads.push(...this.#lookUp(next))
    }
    return reads
  }

  plan(wallNow: number): void {
    for (const lookup of this.#lookups.values()) this.#execute(wallNow, lookup)
    this.#lookups.clear()
  }

  #lookUp(command: Command): Read[] {
    const { name, id } = command
    const lookup: Lookup = { command }
    this.#lookups.set(id, lookup)
    const into = (field: 'placed' | 'change', key: string): Read => ({
      key,
      take(stored: StoredValue | undefined) {
        lookup[field] = stored && { key, ...stored }
        return []
      },
    })
    const idKey = keyOf('id', this.#verb, id)
    const take = (stored: StoredValue | undefined): Read[] => {
      lookup.record = IdRecord.decode(stored?.value)
      if (lookup.record === undefined) lookup.malformed = stored && { key: idKey, ...stored }
      const { key, state } = lookup.record ?? {}
      return key && state === (name === 'retry' ? 'failed' : 'open') ? [into('placed', key)] : []
    }
    const reads = [{ key: idKey, take }]
    return name === 'change' ? [...reads, into('change', changeKey(this.#verb, id))] : reads
  }

  #execute(wallNow: number, lookup: Lookup): void {
    const { command, record, placed } = lookup
    const run = this.#out.runs.all.get(command.id)
    // The attempt's outcome commits in this round, so the lookup is stale. Retry in the next round.
    if (run?.state === 'ended') {
      this.add(command)
      return
    }
    command.isPlanned = true
    if (record?.key !== undefined) this.#out.invalidate(record.key)
    const job = placed && to.jobIn(placed)
    this.#planners[command.name]({ ...lookup, job, run, wallNow })
  }

  readonly #planners: Readonly<Record<Command['name'], (plan: Plan) => void>> = {
    cancel: (plan) => this.#cancel(plan),
    replace: (plan) => this.#replace(plan),
    change: (plan) => this.#change(plan),
    retry: ({ command, placed, job, wallNow }) => {
      if (job === undefined || placed === undefined) command.reply?.(false)
      else this.#write(command, to.retried(this.#verb, job, placed.key, wallNow))
    },
    promote: (plan) => {
      const { command, job, wallNow } = plan
      if ((job?.at ?? 0) > wallNow) this.#advance(plan, wallNow)
      else command.reply?.(job !== undefined)
    },
    correct: (plan) => {
      const { storedAt, at = 0 } = plan.command.correction ?? {}
      if (plan.job?.cron !== undefined && plan.job.at === storedAt) this.#advance(plan, at)
    },
    expire: ({ command: { id, expiry }, record }) => {
      // The job may since have been retried, or cancelled and added again.
      const isSame = record?.state === 'failed' && record.key === Pointer.decode(expiry?.value)?.key
      const change = isSame ? to.cancelled(this.#verb, id, record) : { delete: [] }
      this.#out.write({ ...change, delete: [...change.delete, expiry?.key ?? ''] })
    },
  }

  #write({ reply, onRefusal }: Command, change: Change, onCommit = () => reply?.(true)): void {
    this.#out.write({ ...change, onRefusal }, onCommit)
  }

  #advance(plan: Plan, at: number): void {
    const { command, job, placed } = plan
    if (job && placed) this.#write(command, withDequeue(plan, to.advanced(this.#verb, job, placed.key, at)))
  }

  #cancel(plan: Plan): void {
    const { command, record, malformed, run } = plan
    const onCommit = (): void => {
      // A malformed record does not locate a waiting job, so only a running job is definitely removed.
      command.reply?.(record !== undefined || run !== undefined)
      if (run !== undefined) this.#out.abort(run)
    }
    const change = withDequeue(plan, to.cancelled(this.#verb, command.id, record ?? { state: 'open' }))
    if (malformed !== undefined)
      this.#out.setAside(malformed, { delete: change.delete, onCommit, onRefusal: command.onRefusal })
    else if (record === undefined || record.state === 'done') command.reply?.(false)
    else this.#write(command, change, onCommit)
  }

  #replace(plan: Plan): void {
    const { command, record, malformed, run } = plan
    if (record === undefined || record.isSchedule || command.job === undefined) {
      command.reply?.((record ?? malformed) === undefined ? false : 'exists')
      return
    }
    const ongoing = run?.isReplaced === false ? run.job : undefined
    this.#write(command, withDequeue(plan, to.superseded(this.#verb, command.job, record, ongoing)), () => {
      if (run !== undefined) run.isReplaced = true
      command.reply?.(true)
    })
  }

  /** If another `add` has overwritten the change, the condition fails, and its notification retries it. */
  #change(plan: Plan): void {
    const { change, record: { key, isSchedule } = {} } = plan
    if (change === undefined) return
    const updated = to.jobIn(change)
    if (updated?.cron === undefined) {
      this.#out.setAside(change)
      return
    }
    const run = plan.run?.isReplaced === false ? plan.run : undefined
    const job = to.mergeSchedule(run?.job ?? plan.job, updated)
    const writes =
      isSchedule && key ? withDequeue(plan, to.rescheduled(this.#verb, job, key)) : { delete: [] }
    const all = { ...writes, if: { [change.key]: change.revision }, delete: [...writes.delete, change.key] }
    this.#out.write(all, () => {
      if (run !== undefined) run.job = job
      this.#out.scheduleChanged()
    })
  }
}

interface Plan extends Lookup {
  /** The job decoded from `placed`. */
  readonly job: StoredJob | undefined
  readonly run: JobAttempt | undefined
  readonly wallNow: number
}

/** Extends a change to also delete the waiting job's key and its priority index entry. */
function withDequeue({ job, placed }: Plan, change: Change): Change {
  return job && placed ? { ...change, delete: [...change.delete, ...waitingKeys(job, placed.key)] } : change
}
