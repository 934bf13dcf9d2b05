/**
 * Notices that this process was frozen or blocked for long. Meanwhile, its devices may have connected
 * elsewhere, and another node may have run its bridge. So what waits here is held until the other members can
 * say what is outdated.
 */

import type { Host } from '../../node/host.ts'

/** No device and no member gives this node up sooner. */
const STALL_MS = 1500
const CHECK_MS = 50
/** It waits so long for the links to all members, and then a little for what they have to tell. */
const LINKS_MS = 2500
const NEWS_MS = 500

export class Thaw {
  readonly #host: Host
  readonly #onLinked: () => Promise<unknown> | undefined
  #stalledMs: number
  #waking: Promise<void> | undefined

  /** The waking ends with the promise of `onLinked`. */
  constructor(host: Host, onLinked: () => Promise<unknown> | undefined = () => undefined) {
    this.#host = host
    this.#onLinked = onLinked
    this.#stalledMs = host.stalledMs(host.now)
  }

  /**
   * A promise while the node wakes. Call this at least each second, so that short stalls do not add up. A
   * further stall does not prolong the waking, or a node that is blocked again and again would never read.
   */
  look(): Promise<void> | undefined {
    const host = this.#host
    const before = this.#stalledMs
    this.#stalledMs = host.stalledMs(host.now)
    if (this.#stalledMs - before >= STALL_MS && host.peers().length > 0) this.#waking ??= this.#wake()
    return this.#waking
  }

  async #wake(): Promise<void> {
    const host = this.#host
    const isLinked = (): boolean =>
      host.peers().every(({ state, link }) => state === 'left' || (state === 'alive' && link === 'open'))
    // At first, the links that have ended still look open.
    await host.pause(NEWS_MS / 2)
    for (let checks = 0; checks < LINKS_MS / CHECK_MS && !isLinked(); checks++) await host.pause(CHECK_MS)
    await host.pause(NEWS_MS)
    await this.#onLinked()
    this.#stalledMs = host.stalledMs(host.now)
    this.#waking = undefined
  }
}
