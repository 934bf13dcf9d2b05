/**
 * TCP keepalive for one side of a connection. If the path to the peer stays cut, this side ends the
 * connection. Because the peer's kernel answers keepalives, they do not detect a stalled event loop or a
 * paused process. The liveness probe does (probe.ts).
 */

import type { TimerTask } from '../../base/deadlines.ts'
import type { SimProcess } from '../time/process.ts'
import type { StreamDeps } from './stream.ts'

/** Minimum time until a cut is detected. */
const KEEPALIVE_MS = 6000
/** Maximum random addition to KEEPALIVE_MS. In TCP, it depends on when the last packet was sent. */
const KEEPALIVE_IDLE_MS = 5000

/** Calls `onTimeout` once when the path has been cut for the keepalive time. */
export class Keepalive {
  readonly #world: StreamDeps
  readonly #local: SimProcess
  readonly #remote: SimProcess
  readonly #onTimeout: () => void
  #timer: TimerTask | undefined
  #stopped = false

  constructor(world: StreamDeps, local: SimProcess, remote: SimProcess, onTimeout: () => void) {
    this.#world = world
    this.#local = local
    this.#remote = remote
    this.#onTimeout = onTimeout
  }

  /** Call this when a direction was cut or healed. */
  check(): void {
    if (this.#stopped) return
    if (this.#isReachable()) this.#cancel()
    else this.#timer ??= this.#start()
  }

  stop(): void {
    this.#stopped = true
    this.#cancel()
  }

  #start(): TimerTask {
    const { scheduler, random } = this.#world
    const timeoutMs = KEEPALIVE_MS + random.below(KEEPALIVE_IDLE_MS)
    return scheduler.at(scheduler.nowMs + timeoutMs, () => {
      this.#timer = undefined
      this.#local.runIo(() => {
        if (!this.#stopped && !this.#isReachable()) this.#onTimeout()
      })
    })
  }

  #cancel(): void {
    if (this.#timer !== undefined) this.#world.scheduler.cancel(this.#timer)
    this.#timer = undefined
  }

  /** A keepalive probe and its response need both directions to be open. */
  #isReachable(): boolean {
    const { conditions } = this.#world
    const local = this.#local.host
    const remote = this.#remote.host
    return conditions.isOpen(local, remote) && conditions.isOpen(remote, local)
  }
}
