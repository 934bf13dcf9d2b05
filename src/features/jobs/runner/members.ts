/**
 * Reads the runner's inputs from node metadata: each member's slots, and whether an import is in progress.
 */

import { CLOSING } from '../../../node/facades/wire.ts'
import type { Host } from '../../../node/host.ts'
import { isAble, limitOf } from '../../services/members.ts'
import { STORE_KEY, StoreMetadata } from '../../store/protocol/messages.ts'
import { isLive } from '../candidates.ts'
import type { WorkerInfo } from './machine/running-attempts.ts'

/** The number of slots of a worker that sets no `concurrency`. */
const DEFAULT_SLOTS = 100

export function membersOf(host: Pick<Host, 'members'>): WorkerInfo[] {
  return host
    .members()
    .filter(isLive)
    .map((member) => {
      const { name, incarnation, handles, announced } = member
      const isClosing = announced[CLOSING] === true
      const slotsOf = (verb: string): number => {
        if (isClosing || !isAble(member, verb)) return 0
        const limit = limitOf(member, verb)
        return Number.isFinite(limit) ? Math.floor(limit) : DEFAULT_SLOTS
      }
      return { name, incarnation, isClosing, slots: new Map(handles.map((verb) => [verb, slotsOf(verb)])) }
    })
}

/** An import writes notification keys before jobs, and any key may be missing until it finishes (P13). */
export function isImporting(host: Host<'members'>): boolean {
  return host
    .members()
    .filter(isLive)
    .some(({ announced }) => {
      const { warnings, importsLackJobs } = StoreMetadata.decode(announced[STORE_KEY]) ?? {}
      return !importsLackJobs && warnings?.some(({ kind }) => kind === 'import')
    })
}
