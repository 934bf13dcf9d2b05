/**
 * The interface between the node and the jobs feature. A call with the header `zmqnet.job` outlives its
 * caller, so the feature decides when its signal aborts.
 */

import type { CallOutcome } from '../../core/rpc/responder.ts'

export type { CallOutcome }

/** A member's call that has the job header, just before its handler starts. */
export interface JobCall {
  readonly header: string
  readonly from: string
  /** Aborts the signal. `expired` also fails the call immediately, because the handler may hang. */
  abort(reason: 'cancelled' | 'expired' | 'closing'): void
}

/** A job attempt whose handler has started. */
export interface JobRun {
  readonly attempt: number
  readonly deadlineAt: number
  readonly attempts: number
  /** Only the first outcome counts. */
  end(outcome: CallOutcome): void
  /** Ends the attempt as done, but without its result. Returns the reply that tells the runner so. */
  dropResult(): string | undefined
}

/** Returns undefined if the call turns out not to be a job. May throw a HandlerRefusal. */
export type JobStarter = (call: JobCall) => JobRun | undefined
