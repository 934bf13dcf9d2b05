/**
 * Who runs the jobs, as the cards of the members say. The card of a candidate has the runner's task.
 */

import type { PeerView } from '../../node/api/views.ts'
import type { Host } from '../../node/host.ts'
import { RUNNER } from '../store/protocol/values.ts'

/** The live members with the option `jobs`. */
export function candidatesOf(host: Pick<Host, 'members'>): string[] {
  return host.members().flatMap((member) => (runsTask(member) === undefined ? [] : member.name))
}

/** The member that says it is the runner. Only its lock proves that. */
export function runnerOf(host: Pick<Host, 'members'>): string | undefined {
  return host.members().find((member) => runsTask(member) === true)?.name
}

/** Undefined for a member that is gone, or no candidate. */
function runsTask({ state, announced }: PeerView): unknown {
  return state === 'dead' || state === 'left' ? undefined : Object(announced.tasks)[RUNNER]
}
