/**
 * The broadcasts of a node that has not met its mesh yet. Known peers get such a broadcast at once, and each
 * further member when the node meets it. A broadcast that waited for the whole mesh instead would be
 * overtaken by later calls.
 */

import type { RunningBroadcast } from '../../core/broadcasts.ts'
import { until } from '../async/waiting.ts'
import { describeLoneStart, describeSearch } from '../report/search.ts'
import type { CoreDriver } from '../runtime/driver.ts'

/** Not every change of the discovery state emits an event. */
const CHECK_MS = 5

export class JoiningBroadcasts {
  readonly #driver: CoreDriver
  /** In the order of their start. Each stays for at most half of its deadline. */
  readonly #open = new Set<RunningBroadcast>()

  constructor(driver: CoreDriver) {
    this.#driver = driver
  }

  get isJoining(): boolean {
    const discovery = this.#driver.core.mesh?.membership.discovery
    return discovery !== undefined && !(discovery.hasJoined && discovery.isSettled)
  }

  get size(): number {
    return this.#open.size
  }

  /** Keeps a broadcast open for further members, for at most `withinMs`. */
  add(running: RunningBroadcast, withinMs: number): void {
    this.#open.add(running)
    const isDone = (): boolean => !this.#open.has(running) || !this.#expectsMembers(running)
    if (isDone()) this.seal(running)
    else
      void until(this.#driver, isDone, { withinMs, everyMs: CHECK_MS }).then((wasInTime) =>
        this.#endWait(running, wasInTime),
      )
  }

  /** Called before the program or a feature learns of the member. */
  extend(member: string): void {
    for (const running of this.#open) running.extend(this.#driver.now, member)
    if (this.size > 0) this.#driver.afterCommand()
  }

  seal(running: RunningBroadcast): void {
    const { now, core } = this.#driver
    if (!this.#open.delete(running)) return
    const discovery = core.mesh?.membership.discovery
    const search = discovery?.hasJoined === false ? describeSearch(core) : undefined
    const mayBeSeed = discovery?.isSettled === false && running.broadcast.expected === 0
    running.seal(now, search ?? (mayBeSeed ? describeLoneStart(core.self.name) : undefined))
  }

  sealAll(): void {
    for (const running of this.#open) this.seal(running)
  }

  /** A node that has waited in vain, as for a peer that cannot dial back, does not wait again. */
  #endWait(running: RunningBroadcast, wasInTime: boolean): void {
    const { core } = this.#driver
    if (!wasInTime && describeSearch(core) === undefined) core.mesh?.membership.discovery.confirm()
    this.seal(running)
  }

  #expectsMembers({ broadcast }: RunningBroadcast): boolean {
    const membership = this.#driver.core.mesh?.membership
    if (membership === undefined || !this.isJoining) return false
    if (membership.discovery.state === 'meeting' || !membership.discovery.isSettled) return true
    // A listed peer starts the meeting when it dials back, and may then introduce unlisted members.
    const awaitsPeer = broadcast.awaitsReplies || broadcast.acked.length > 0
    return membership.isAlone && (awaitsPeer || !membership.discovery.hasLooked)
  }
}
