/**
 * An exclusive task runs on the node that holds its lock. Each candidate waits for the lock and holds it
 * until the task has ended, so that two runs never overlap in a graceful shutdown.
 */

import type { ZmqnetError } from '../../errors.ts'
import { listenTo } from '../../node/facades/async.ts'
import { checkFlag, unmet } from '../../node/facades/checks.ts'
import type { Lock, Store } from '../store/api.ts'
import { noteReturn } from '../store/caller/lease.ts'
import { AS_RUNNER, checkKey, ttlOf } from '../store/protocol/values.ts'
import type { RunOptions } from './api.ts'

/** Timeout of one wait for the lock. After it, a node that cannot reach the store reports the problem. */
const WAIT_MS = 5000

/**
 * Returned by the job runner's task to yield its lock to another candidate. Throwing would also release the
 * lock, but the backoff after errors grows to a minute.
 */
export class TaskResignation {
  /** Delay before this node requests the lock again, so that a waiting candidate can acquire it. */
  readonly pauseMs: number

  constructor(pauseMs: number) {
    this.pauseMs = pauseMs
  }
}

export interface Candidate {
  readonly name: string
  readonly ttl: number | undefined
  /** Aborts when this node withdraws from the task. */
  readonly stop: AbortSignal
  /** Starts the task. Aborts `controller` if the task fails, and never rejects. */
  start(controller: AbortController, lock: Lock): Promise<unknown>
}

/** Throws INVALID_ARGUMENT. */
export function checkExclusive(name: string, { exclusive = false, copies = 1, ttl }: RunOptions): void {
  const action = `run "${name}"`
  checkFlag('exclusive', exclusive, action)
  if (!exclusive) return
  if (copies !== 1) throw unmet('copies', '1 for an exclusive task', copies, action)
  checkKey(action, name, 'the name of an exclusive task')
  ttlOf(action, ttl)
}

/** Waits once for the lock, and runs the task under it. Rejects with store errors other than LOCK_BUSY. */
export async function runCandidate(
  store: Pick<Store, 'lock'>,
  { name, ttl, stop, start }: Candidate,
): Promise<void> {
  const work = async (lock: Lock): Promise<void> => {
    if (stop.aborted) return
    const controller = new AbortController()
    const unlisten = listenTo([stop, lock.signal], (reason) => controller.abort(reason))
    // A task may start timers and return, so it counts as running until its signal aborts.
    const aborted = new Promise((resolve) => controller.signal.addEventListener('abort', resolve))
    await Promise.all([start(controller, lock).then(() => noteReturn(lock)), aborted])
    unlisten()
  }
  try {
    const options = { ...(ttl && { ttl }), wait: WAIT_MS, signal: stop }
    // `run` has already validated the lock name.
    await Reflect.apply(store.lock, store, [name, work, options, AS_RUNNER])
  } catch (error) {
    if (!stop.aborted && (error as ZmqnetError).code !== 'LOCK_BUSY') throw error
  }
}
