/**
 * Decides whether a client retries a request, and after what delay (N4, E5, H6). These functions are pure:
 * forward.ts collects the inputs and does the waiting.
 */

import { maxRuns } from '../../core/rpc/caller.ts'
import type { ErrorCode, ZmqnetError } from '../../errors.ts'
import type { CallOptions } from '../api/messages.ts'
import type { ClientRequest } from '../calls/client-request.ts'
import { REQUEST_RETRY_POLICY } from '../checks/options.ts'

/** Exponential backoff for retries on the same node. A failover ends the delay early. */
const FIRST_PAUSE_MS = 100
const LONGEST_PAUSE_MS = { restart: 400, busy: 1000 }
/** Error codes which indicate that the node went away. */
const NODE_LOST_CODES: readonly ErrorCode[] = ['NOT_SENT', 'PEER_DOWN', 'PEER_RESTARTED', 'REJECTED']

export interface FailedAttempt {
  readonly error: ZmqnetError
  /** True if the node replied with the error, false if the call to the node itself failed. */
  readonly isAnswer: boolean
  /** True if the node has used up its share of the call's runs, and gave up only for that reason. */
  readonly isSpent: boolean
  /** True if the request has runs left for another attempt, although this one may have run. */
  readonly hasRunsLeft: boolean
  /** Number of backoff delays so far. */
  readonly pauses: number
  readonly leftMs: number
  readonly hasOtherNode: boolean
  /** True if a failover is in progress and another member may still answer. */
  readonly isMoving: boolean
  /** True if the attempt was bound to the incarnation that received the preceding requests (H5). */
  readonly isBehind: boolean
  /** True if the node has not left, or left so recently that it may restart. */
  readonly mayReturn: boolean
  /** True if the error is from a node that just restarted and may not have set its handlers yet. */
  readonly isStarting: boolean
}

/** Returns how often the handler of an idempotent request may start in all (V6). */
export function totalRuns({ retries = REQUEST_RETRY_POLICY.retries }: CallOptions): number {
  return maxRuns(retries)
}

/**
 * Returns the runs that an idempotent call grants the node that relays it. A node that is lost may have used
 * them all, so it gets only half of those that are left. Undefined for other calls.
 */
export function runsPerNode(options: CallOptions, usedRuns = 0): number | undefined {
  return options.idempotent === true
    ? Math.max(1, Math.floor((totalRuns(options) - usedRuns) / 2))
    : undefined
}

/** Returns the delay before the next attempt, or undefined if the request must not be retried. */
export function pauseBeforeNext(request: ClientRequest, failed: FailedAttempt): number | undefined {
  const reason = retryReason(request, failed)
  if (reason === undefined) return undefined
  const isImmediate = reason === 'lost' || failed.hasOtherNode
  const pauseMs = isImmediate ? 0 : Math.min(FIRST_PAUSE_MS * 2 ** failed.pauses, LONGEST_PAUSE_MS[reason])
  return failed.leftMs > pauseMs ? pauseMs : undefined
}

function retryReason(request: ClientRequest, failed: FailedAttempt): 'lost' | 'busy' | 'restart' | undefined {
  const { error, isAnswer, hasOtherNode } = failed
  const failsWhenDown = request.options?.whenDown === 'fail'
  if (request.kind === 'pinned' || (failsWhenDown && error.code === 'REJECTED' && !hasOtherNode))
    return undefined
  if (failed.isSpent && failed.hasRunsLeft) return 'lost'
  const mayRetry = isLost(error, isAnswer) && mayRunAgain(failed, request.options)
  // Here `isAnswer` means that the node replied CLOSED, so an immediate retry there would fail.
  if (mayRetry && (hasOtherNode || (failed.isBehind && !isAnswer))) return 'lost'
  const { waitsForRoom, retryOn, breaksWithNode } = request.kind === 'repeated' ? request : {}
  // The node has no memory left for client requests, so the call waits here, as it would in a member.
  const isFull = waitsForRoom === true && !isAnswer && error.code === 'OVERLOADED' && didNotRun(error)
  if (isFull || retryOn?.(error) === true || (mayRetry && failed.isMoving && !failsWhenDown)) return 'busy'
  // The core waits for a restart, unless the node has replied or the attempt fails while it is down.
  const awaitsRestart = mayRetry
    ? (isAnswer || breaksWithNode === true) && failed.mayReturn
    : isAnswer && error.code === 'UNKNOWN_VERB' && request.kind === 'repeated' && failed.isStarting
  return awaitsRestart && !failsWhenDown ? 'restart' : undefined
}

/** True if an attempt failed because its node went away or is closing. */
export function isLost({ code }: ZmqnetError, isAnswer: boolean): boolean {
  return isAnswer ? code === 'CLOSED' : NODE_LOST_CODES.includes(code)
}

export function didNotRun({ outcome }: ZmqnetError): boolean {
  return outcome === 'not-sent' || outcome === 'rejected'
}

function mayRunAgain({ error, hasRunsLeft }: FailedAttempt, { idempotent }: CallOptions = {}): boolean {
  return didNotRun(error) || (error.outcome === 'unknown' && idempotent === true && hasRunsLeft)
}
