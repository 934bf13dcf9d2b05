/**
 * The store section of `zmqnet status` and `zmqnet doctor`: serving members, problems and locks.
 */

import { styleText } from 'node:util'
import { type CallOptions, type Client, formatDuration, type StoreStatus } from '../../index.ts'
import { storeProblems } from '../../monitor/store-problems.ts'
import { withoutUndefined } from '../shared/options.ts'
import { layOut, plural } from '../shared/output.ts'

/**
 * Returns undefined if the mesh has no store or the request fails. Call it concurrently with the node's
 * status request, so that it adds no round trip.
 */
export async function askStore(
  client: Client,
  { signal, timeout }: CallOptions,
): Promise<StoreStatus | undefined> {
  const status = await client.store
    .status(withoutUndefined({ signal, deadline: timeout }))
    .catch(() => undefined)
  return status?.servers.length === 0 ? undefined : status
}

/** Picks one of several nodes' views of the store, preferring one that reports a problem. */
export function worstOf(views: readonly (StoreStatus | undefined)[]): StoreStatus | undefined {
  return views.find((view) => view?.problem !== undefined) ?? views.find((view) => view !== undefined)
}

/** Formats a summary line, followed by tables of the serving members and the locks. */
export function linesOfStore(status: StoreStatus): string[] {
  const { servers, problem, id, revision, locks, lockCount } = status
  const facts = `${id}, revision ${revision}, ${plural(lockCount, 'lock')} held`
  const ofServers = servers.map((server) => [
    styleText(server.problem === undefined ? 'green' : 'red', server.name),
    ...[server.engine, `id ${server.id ?? 'unknown'}`, server.location],
    server.away === true ? (server.problem ?? '') : '',
  ])
  const ofLocks = locks.map(({ name, holder, token, ttl }) => [name, holder, `${token}`, formatDuration(ttl)])
  return [
    `${styleText('bold', 'store')} ${problem === undefined ? facts : styleText('red', 'cannot be used')}`,
    ...layOut([['SERVED BY', 'ENGINE', 'STORE', 'LOCATION'], ...ofServers]),
    ...(locks.length === 0 ? [] : layOut([['LOCK', 'HOLDER', 'TOKEN', 'TTL'], ...ofLocks])),
    ...(lockCount > locks.length ? [`and ${lockCount - locks.length} more`] : []),
  ]
}

/** One line for each problem of the store. */
export function linesOfStoreProblems(status: StoreStatus): string[] {
  return storeProblems(status).map(({ text, fix }) => `${styleText('red', text)}; ${fix}`)
}
