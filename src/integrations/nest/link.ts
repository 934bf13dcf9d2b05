/**
 * Reports whether a node or client is connected to its mesh, as Nest's status values and events.
 */

import { Logger } from '@nestjs/common'
import { BehaviorSubject, distinctUntilChanged, filter, map, type Observable, skip } from 'rxjs'
import type { Client, Node } from '../../assembly.ts'
import { cannot, textOfThrown } from '../../base/wording.ts'
import { REAL_TIME, until } from '../../node/facades/async.ts'
import { type ClientHost, HOST, type Host, hostOf } from '../../node/host.ts'

type Status = 'connected' | 'disconnected'
/** What a proxy can reach. `itself`: the node is the first member of a mesh and serves patterns. */
type Reach = 'mesh' | 'itself' | 'nobody'

/** A client switches nodes without emitting an event, so the status is polled. */
const POLL_MS = 250
/** How long a probe waits for a link that is still opening. Terminus allows 1 s per check. */
const PROBE_MS = 500
const STATUS_AFTER = new Map<string, Status>([
  ['connect', 'connected'],
  ['disconnect', 'disconnected'],
])

/** One subject per node or client, because an `onClose` hook cannot be unregistered. */
const reaches = new WeakMap<Node | Client, BehaviorSubject<Reach>>()
/** The nodes on which a server has registered a pattern. */
const serving = new WeakSet<Node | Client>()

export function noteServing(node: Node): void {
  serving.add(node)
}

/** Emits the current status, and then each change. */
export function statusOf(node: Node | Client): Observable<Status> {
  return follow(node, (reach) => reach !== 'nobody')
}

function follow(node: Node | Client, counts: (reach: Reach) => boolean): Observable<Status> {
  const host = hostOfNodeOrClient(node)
  const reach = reaches.get(node) ?? new BehaviorSubject<Reach>('nobody')
  const update = (): void => reach.next(reachOf(node, reach.value))
  if (!reaches.has(node) && !host.isClosing) {
    reaches.set(node, reach)
    host.every(POLL_MS, update)
    host.onClose({ stop: update })
  }
  update()
  return reach.pipe(
    map((each) => (counts(each) ? 'connected' : 'disconnected')),
    distinctUntilChanged(),
  )
}

function reachOf(node: Node | Client, before: Reach): Reach {
  const host = hostOfNodeOrClient(node)
  if (isConnected(host)) return 'mesh'
  if ('isLinked' in host || host.isClosing || host.nameTaken || !serving.has(node)) return 'nobody'
  // `isFirst` turns false when the first peer is discovered, before its link opens. Avoid flapping then.
  const isAlone = before === 'itself' ? !Number.isFinite(host.firstLinkAt) : host.isFirst
  return isAlone ? 'itself' : 'nobody'
}

/** Rejects unless a member is reachable within PROBE_MS. */
export async function probe(node: Node | Client): Promise<void> {
  const host = hostOfNodeOrClient(node)
  await until(REAL_TIME, () => host.isClosing || isConnected(host), { withinMs: PROBE_MS, everyMs: 25 })
  if (host.isClosing) throw cannot('reach the mesh', `"${node.name}" is closed`, { code: 'CLOSED' })
  if (!isConnected(host))
    throw cannot('reach the mesh', `"${node.name}" has no link to a member`, { code: 'NOT_SENT' })
}

/** Listens to `connect`, to `disconnect`, or to an event of the node or client. */
export function listen(node: Node | Client, kind: string, listener: unknown): void {
  const wanted = STATUS_AFTER.get(kind)
  if (wanted === undefined || typeof listener !== 'function') {
    hostOfNodeOrClient(node).on(kind as never, listener as never)
    return
  }
  const isWanted = (status: Status): boolean => status === wanted
  follow(node, (reach) => reach === 'mesh')
    .pipe(skip(1), filter(isWanted))
    .subscribe(() => {
      new Promise((resolve) => resolve(listener())).catch((error: unknown) =>
        new Logger('zmqnet').error(`A listener to "${kind}" failed: ${textOfThrown(error)}`),
      )
    })
}

function isConnected(host: Host<'members' | 'discovery' | 'identity' | 'shutdown'> | ClientHost): boolean {
  if (host.isClosing) return false
  if ('isLinked' in host) return host.isLinked
  return host.isListedAlone || host.peers().some(({ link }) => link === 'open')
}

function hostOfNodeOrClient(
  node: Node | Client,
): Host<'members' | 'discovery' | 'identity' | 'shutdown'> | ClientHost {
  return HOST in node ? hostOf(node as Node) : (node as Client & { readonly host: ClientHost }).host
}
