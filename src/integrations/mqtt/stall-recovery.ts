/**
 * Detects that this process was frozen or blocked for a long time. Meanwhile, its devices may have
 * reconnected elsewhere, and another node may have run its bridge. Buffered input is therefore held back
 * until the other members can report what is stale.
 */

import type { Host } from '../../node/host.ts'

type OwnHost = Host<'loop' | 'members'>

/** No device or member considers this node dead after a shorter stall. */
const STALL_MS = 1500
const CHECK_MS = 50
/** Recovery waits this long for links to all members, then SETTLE_MS for their updates. */
const LINK_TIMEOUT_MS = 2500
const SETTLE_MS = 500

export class StallRecovery {
  readonly #host: OwnHost
  readonly #onLinked: () => Promise<unknown> | undefined
  #recovery: Promise<void> | undefined
  /** The total length of the stalls that the current recovery covers. */
  #stalledMs = 0
  #mustRestart = false

  /** Recovery ends when the promise returned by `onLinked` resolves. */
  constructor(host: OwnHost, onLinked: () => Promise<unknown> | undefined = () => undefined) {
    this.#host = host
    this.#onLinked = onLinked
  }

  /**
   * A stall during recovery outdates what the members have reported. It restarts the recovery only if it is
   * longer than the earlier stalls together, because a node that keeps stalling would otherwise never read.
   */
  watch(): () => void {
    return this.#host.onStall(STALL_MS, (ms) => {
      if (this.#host.peers().length === 0) return
      this.#mustRestart ||= ms > this.#stalledMs
      this.#stalledMs += ms
      this.#recovery ??= this.#recover()
    })
  }

  /** Returns a promise during recovery. Checks for a stall first, since I/O may precede the node's timer. */
  check(): Promise<void> | undefined {
    this.#host.stalledMs(this.#host.now)
    return this.#recovery
  }

  async #recover(): Promise<void> {
    while (this.#mustRestart) {
      this.#mustRestart = false
      await this.#catchUp()
      this.#host.stalledMs(this.#host.now)
    }
    this.#stalledMs = 0
    this.#recovery = undefined
  }

  async #catchUp(): Promise<void> {
    const host = this.#host
    const isLinked = (): boolean =>
      host.peers().every(({ state, link }) => state === 'left' || (state === 'alive' && link === 'open'))
    // Right after a stall, closed links still appear open.
    await host.pause(SETTLE_MS / 2)
    // Count checks instead of time, so that another stall does not use up the wait.
    for (let checks = 0; checks < LINK_TIMEOUT_MS / CHECK_MS && !isLinked(); checks++)
      await host.pause(CHECK_MS)
    await host.pause(SETTLE_MS)
    await this.#onLinked()
  }
}
