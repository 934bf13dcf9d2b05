/**
 * Proxies the workers of clients: the node joins the group for them and relays their reports (G10).
 */

import { clip } from '../../../base/text.ts'
import { answer, bodyAs } from '../../../node/facades/calls.ts'
import { cannot, closedError } from '../../../node/facades/checks.ts'
import { GROUP_VERB } from '../../../node/facades/wire.ts'
import type { ClientSession, Host, Need } from '../../../node/host.ts'
import type { Tenant } from '../api.ts'
import type { GroupDriver } from './driver.ts'
import { Reply, Report } from './messages.ts'
import { checkGroup } from './options.ts'
import { hasStayingPeer } from './participants.ts'

const MAX_WORKERS = 16_384

export interface NodeGroups {
  get(report: Report): GroupDriver | undefined
  join(action: string, report: Report, tenant: Tenant): GroupDriver
}

interface Caller {
  readonly session: ClientSession
  /** The tenant's name. All connections that use the same invitation are one tenant. */
  readonly client: string
}

interface WorkerProxy {
  readonly group: GroupDriver
  readonly session: ClientSession
  last: Report
  /** True once a poll was refused to make the client move off this closing node. */
  isSentAway?: boolean
  unlisten(): void
}

export class ClientWorkerProxies {
  readonly #host: Host<'members' | 'shutdown' | 'calls'>
  readonly #groups: NodeGroups
  /** Keyed by worker id. */
  readonly #proxies = new Map<string, WorkerProxy>()

  constructor(host: Host<'members' | 'shutdown' | 'calls'>, groups: NodeGroups) {
    this.#host = host
    this.#groups = groups
    host.handleReserved(
      GROUP_VERB,
      (body, { from, session, invitedAs = from }) => {
        const report = bodyAs(Report, body)
        const own = { ...report, worker: `${from} ${clip(report.worker, 64)}`, isClient: true }
        return answer(() => this.#serve(own, { session, client: invitedAs }))
      },
      { forClients: true, needs: requiredScopes },
    )
  }

  /** Called when the node starts closing. Ends the pending polls; each next poll may make its client move. */
  stop(): void {
    for (const worker of this.#proxies.keys()) this.#reportFor(worker, 'wake')
  }

  async #serve(report: Report, caller: Caller): Promise<unknown> {
    const { kind, worker, filter } = report
    const { isClosing, name } = this.#host
    const action = `subscribe to "${filter}"`
    const group = isClosing ? this.#groups.get(report) : this.#attach(report, caller).group
    if (group === undefined || (isClosing && kind === 'poll' && !this.#keepsServing(group, report, caller))) {
      await group?.relay({ ...report, kind: 'news' })
      throw closedError(action, name)
    }
    const reply = await group.relay(report).catch((error: unknown) => {
      this.#detach(worker)
      throw error
    })
    if (kind === 'leave' && reply?.items.length === 0) this.#detach(worker)
    return reply === undefined ? null : Reply.encode(reply)
  }

  /** True if this closing node has no successor and the client cannot move, so it finishes the backlog. */
  #keepsServing(group: GroupDriver, report: Report, caller: Caller): boolean {
    if (group.hasEnded || group.machine.view.successors.length > 0) return false
    const proxy = this.#attach(report, caller, group)
    if (proxy.isSentAway === true || !hasStayingPeer(this.#host)) return true
    proxy.isSentAway = true
    return false
  }

  #attach(report: Report, { session, client }: Caller, ofClosing?: GroupDriver): WorkerProxy {
    const { worker } = report
    const known = this.#proxies.get(worker)
    if (known?.session === session && known.group === this.#groups.get(report) && !known.group.hasEnded) {
      known.last = report
      return known
    }
    const action = `subscribe to "${report.filter}"`
    this.#detach(worker)
    checkGroup(action, report.filter, report.name)
    if (this.#proxies.size >= MAX_WORKERS)
      throw cannot(action, `"${this.#host.name}" serves ${MAX_WORKERS} group workers; use another node`)
    const group = ofClosing ?? this.#groups.join(action, report, { name: `the client "${client}"` })
    const unlisten = session.onChange((state) => {
      if (!session.isGone) return
      // A connection closes for good without a goodbye only if the client's process died, so that is a crash.
      this.#reportFor(worker, state === 'gone' ? 'crash' : 'lost')
      this.#detach(worker)
    })
    group.roster.workers.set(worker, { state: undefined })
    const proxy = { group, session, last: report, unlisten }
    this.#proxies.set(worker, proxy)
    return proxy
  }

  #detach(worker: string): void {
    const proxy = this.#proxies.get(worker)
    this.#proxies.delete(worker)
    proxy?.unlisten()
    proxy?.group.detach(worker)
  }

  #reportFor(worker: string, kind: Report['kind']): void {
    const { group, last } = this.#proxies.get(worker) ?? {}
    if (last)
      void group
        ?.relay({ ...last, kind, running: [], done: [], failed: [], again: undefined })
        .catch(() => {})
  }
}

function requiredScopes(body: unknown): Need[] {
  const { name, filter } = bodyAs(Report, body)
  return [
    { kind: 'group', name },
    { kind: 'subscribe', name: filter },
  ]
}
