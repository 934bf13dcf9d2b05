/**
 * Finds the runner and its candidates in node metadata. Each candidate announces the runner's task.
 */

import type { PeerView } from '../../node/api/views.ts'
import type { Host } from '../../node/host.ts'
import { RUNNER } from '../store/protocol/values.ts'

/** Returns the names of the live members with the option `jobs`. */
export function candidatesOf(host: Pick<Host, 'members'>): string[] {
  return host.members().flatMap((member) => (runsTask(member) === undefined ? [] : member.name))
}

/** Returns the member that announces itself as the runner. Only the lock is authoritative. */
export function runnerOf(host: Pick<Host, 'members'>): string | undefined {
  return host.members().find((member) => runsTask(member) === true)?.name
}

export function isCandidate(member: PeerView | undefined): boolean {
  return member !== undefined && runsTask(member) !== undefined
}

/** A dead candidate may have crashed, or may still be running behind a partition. */
export function isDeadCandidate({ state, announced }: PeerView): boolean {
  return state === 'dead' && Object(announced.tasks)[RUNNER] !== undefined
}

export function isLive({ state }: PeerView): boolean {
  return state !== 'dead' && state !== 'left'
}

/** Returns true for the runner, and undefined for a member that is gone or is not a candidate. */
function runsTask(member: PeerView): unknown {
  return isLive(member) ? Object(member.announced.tasks)[RUNNER] : undefined
}
