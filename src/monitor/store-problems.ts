/**
 * Describes store problems and their remedies, for the dashboard, `zmqnet status` and `zmqnet doctor`.
 */

import type { ErrorCode } from '../errors.ts'
import type { StoreServer, StoreStatus } from '../features/store/api.ts'

export type StoreCause =
  | 'two-stores'
  | 'store-unavailable'
  | 'store-failed'
  | 'store-server'
  | 'store-warning'

export interface StoreProblem {
  readonly cause: StoreCause
  /** The member that has the problem, "store", or the kind of a warning. */
  readonly subject: string
  readonly text: string
  readonly fix: string
}

const CAUSES: Readonly<Partial<Record<ErrorCode, StoreCause>>> = {
  STORE_CONFLICT: 'two-stores',
  STORE_FAILED: 'store-failed',
  STORE_DAMAGED: 'store-failed',
}

/** Default remedies, for messages that contain none. */
const FIXES: Readonly<Record<StoreCause, string>> = {
  'two-stores': 'stop the members that serve the wrong store, and pin the right one with --store-id',
  'store-unavailable':
    'start the members that serve it, and their database; of etcd, more than half must run',
  'store-failed': 'read the log of a member that serves it',
  'store-server': 'read the log of this member',
  'store-warning': 'read the log of the database',
}

export function storeProblems({ problem, servers }: StoreStatus): StoreProblem[] {
  // The store's problem often repeats a server's, so report it only once. An unreachable member is not a
  // problem while another one serves.
  const ofServers = servers.flatMap(({ name, problem: reason, away }) =>
    reason === undefined || away === true || problem?.message.includes(reason)
      ? []
      : [toProblem('store-server', name, `${name} has a problem with the store: ${reason}`)],
  )
  const warnings = warningsOf(servers).map(({ kind, text }) => toProblem('store-warning', kind, text))
  if (problem === undefined) return [...ofServers, ...warnings]
  return [
    toProblem(CAUSES[problem.code] ?? 'store-unavailable', 'store', problem.message),
    ...ofServers,
    ...warnings,
  ]
}

/** Returns one warning per kind, since all members share an engine. Skips unreachable members as stale. */
export function warningsOf(servers: readonly StoreServer[]): NonNullable<StoreServer['warnings']> {
  const all = servers.flatMap(({ warnings = [], away }) => (away === true ? [] : warnings))
  return [...new Map(all.map((warning) => [warning.kind, warning])).values()]
}

/** Splits a store error into its reason and its remedy, which follows a semicolon. */
function toProblem(cause: StoreCause, subject: string, message: string): StoreProblem {
  const end = message.indexOf('; ')
  if (end < 0) return { cause, subject, text: message, fix: FIXES[cause] }
  return { cause, subject, text: message.slice(0, end), fix: message.slice(end + 2) }
}
