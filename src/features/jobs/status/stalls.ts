/**
 * Detects whether a verb's jobs are stalled (W28). Detection uses only the symptom, so that it also catches
 * unforeseen causes. The cause is diagnosed afterward.
 */

import type { Host } from '../../../node/host.ts'
import { WANT } from '../../services/messages.ts'
import { STORE_KEY, StoreMetadata } from '../../store/protocol/messages.ts'
import type { JobLimits, JobQueueStatus } from '../api.ts'
import { isLive, runnerOf } from '../candidates.ts'
import { MAX_RUNNING } from '../records.ts'
import { isImporting, membersOf } from '../runner/members.ts'

const STALL_MS = 60_000
/** Time allowed for a job to start after the `perSecond` window has passed. */
const START_MARGIN_MS = 5000
const PROBE_TIMEOUT_MS = 1000

interface Progress {
  readonly verb: string
  readonly wallNow: number
  readonly due: readonly { readonly id: string; readonly at: number }[]
  readonly attempts: readonly { readonly id: string; readonly startedAt: number; readonly deadline: number }[]
  readonly isRunningCapped: boolean
  readonly limits: JobLimits
  /** The latest start time of any finished attempt. */
  readonly startedAt: number
}

export function isStalled(host: Host<'members' | 'calls'>, progress: Progress): boolean {
  const { verb, wallNow, due, attempts, isRunningCapped, limits } = progress
  const { concurrency = MAX_RUNNING, perSecond = Number.POSITIVE_INFINITY } = limits
  const startedAt = Math.max(progress.startedAt, ...attempts.map((each) => each.startedAt))
  if (concurrency === 0 || wallNow - startedAt < Math.max(STALL_MS, 1000 / perSecond + START_MARGIN_MS))
    return false
  // Without a runner, the records of running jobs may be stale.
  const isCurrent = runnerOf(host) !== undefined && !isImporting(host)
  const running = attempts.filter((each) => isCurrent && wallNow < each.startedAt + each.deadline)
  // A replacement that waits for the previous job's attempt does not count as stalled.
  const runningIds = new Set(running.map(({ id }) => id))
  if (!due.some(({ id, at }) => wallNow - at >= STALL_MS && !runningIds.has(id))) return false
  const slots = membersOf(host).reduce((sum, member) => sum + (member.slots.get(verb) ?? 0), 0)
  return running.length === 0 || !(isRunningCapped || running.length >= Math.min(concurrency, slots))
}

/** Returns the first cause that can be confirmed, if any. Never rejects. */
export async function stallCauseOf(
  host: Host<'members' | 'calls'>,
  { verb }: JobQueueStatus,
): Promise<JobQueueStatus['stallCause']> {
  const live = host.members().filter(isLive)
  const servers = live.flatMap(({ announced }) => StoreMetadata.decode(announced[STORE_KEY]) ?? [])
  if (servers.every(({ problem }) => problem !== undefined)) return 'store'
  if (isImporting(host)) return 'import'
  if (runnerOf(host) === undefined) return 'no-runner'
  const workers = live.filter(({ handles }) => handles.includes(verb))
  if (workers.length === 0) return 'no-worker'
  const options = { deadline: PROBE_TIMEOUT_MS, retries: 0, whenDown: 'fail' } as const
  const areFull = workers.map(
    async ({ name, hung }) =>
      hung || (await host.call(WANT, verb, { ...options, to: name }).catch(() => true)) === false,
  )
  return (await Promise.all(areFull)).every(Boolean) ? 'no-slot' : undefined
}
