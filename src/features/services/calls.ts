/**
 * The calls of one node that name no peer. Each verb has a dispatcher, which follows the members.
 */

import type { CallOptions } from '../../node/api/messages.ts'
import { checkVerb, type Host } from '../../node/host.ts'
import { Dispatcher } from './dispatcher.ts'
import { Job } from './job.ts'
import type { Members } from './members.ts'
import { FREE } from './messages.ts'
import type { Capacity } from './pool.ts'
import type { WaitingParts } from './waiting.ts'

/** Beyond this number of verbs, those that nobody handles are forgotten. */
const MAX_IDLE_VERBS = 1024

export class Calls {
  readonly #parts: WaitingParts
  readonly #dispatchers = new Map<string, Dispatcher>()

  constructor(host: Host, members: Members) {
    this.#parts = { host, members, startedAt: host.now, total: { jobs: 0, bytes: 0 } }
    host.routeCalls(
      (verb, body, options) =>
        new Promise((resolve) => this.#of(verb).add(new Job(host.now, { verb, body, options }, resolve))),
    )
    members.onChange(() => {
      this.#forgetIdle()
      for (const [verb, dispatcher] of this.#dispatchers) dispatcher.update(members.handling(verb))
    })
    host.handleReserved(FREE, (verb, { from }) => {
      const dispatcher = this.#dispatchers.get(String(verb))
      const provider = dispatcher?.pool.get(from)
      if (provider === undefined) return false
      const { calls } = provider
      provider.isFree(host.now)
      dispatcher?.serve()
      return provider.calls > calls
    })
  }

  /** While calls wait, there is no place for more. But those of one key say nothing about other keys. */
  capacity(verb: string, options: CallOptions): Capacity {
    const { pool, waiting } = this.#of(verb)
    const labels = JSON.stringify(options.where)
    const isFull =
      waiting.size > 0 &&
      waiting.lines().some(({ first }) => first?.key === undefined && JSON.stringify(first?.where) === labels)
    return isFull ? { providers: 0, places: 0 } : pool.capacity(options)
  }

  /** Whether calls wait that some member will do. */
  hasOperations(): boolean {
    const lines = [...this.#dispatchers.values()].flatMap(({ waiting }) => waiting.lines())
    return lines.some(({ first }) => first?.aloneSince === undefined)
  }

  /** Fails all calls that wait. */
  end(): void {
    for (const dispatcher of this.#dispatchers.values()) dispatcher.close()
  }

  #of(verb: string): Dispatcher {
    const known = this.#dispatchers.get(verb)
    if (known !== undefined) return known
    checkVerb(`call ${JSON.stringify(verb)}`, verb)
    if (this.#dispatchers.size % MAX_IDLE_VERBS === 0) this.#forgetIdle()
    const dispatcher = new Dispatcher(this.#parts, verb)
    this.#dispatchers.set(verb, dispatcher)
    dispatcher.update(this.#parts.members.handling(verb))
    return dispatcher
  }

  #forgetIdle(): void {
    for (const [verb, { pool, waiting }] of this.#dispatchers)
      if (pool.isEmpty && waiting.size === 0) this.#dispatchers.delete(verb)
  }
}
