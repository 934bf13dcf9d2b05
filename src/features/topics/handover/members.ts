/**
 * What a handover needs to know of the other members: who may lack messages, and who could take them.
 */

import { isBefore06 } from '../../../compat/releases.ts'
import type { PeerView } from '../../../node/api/views.ts'
import { CLOSING, type Host } from '../../../node/host.ts'
import { SUBSCRIBES } from '../protocol/verbs.ts'
import { unmetSubscribers } from '../publishing/unknown-filters.ts'
import { isAwake } from '../subscribing/greetings.ts'

/** Whether it neither takes a handover, nor fetches from a node that is no keeper. */
export function isOld(peer: PeerView | undefined): boolean {
  return isBefore06(peer?.version)
}

/** Whether its process may still run. Only one that has ended refuses connections. */
export function mayRun(peer: PeerView | undefined): peer is PeerView {
  if (peer === undefined || peer.state === 'left') return false
  return peer.state === 'alive' || peer.problem?.reason !== 'refused'
}

export function stays(peer: PeerView): boolean {
  return mayRun(peer) && peer.announced[CLOSING] !== true
}

/** Whether it has been met, and cannot be asked now. */
export function isAway(peer: PeerView): boolean {
  return peer.version !== undefined && (!isAwake(peer) || peer.link !== 'open')
}

/** The names of the members that may subscribe and do not answer, also of those that this node never met. */
export function silentMembers(host: Host): string[] {
  const silent = host.peers().filter((peer) => {
    const maySubscribe = peer.announced[SUBSCRIBES] === true || isOld(peer)
    return stays(peer) && (peer.version === undefined || (maySubscribe && isAway(peer)))
  })
  return [...silent.map(({ name }) => name), ...unmetSubscribers(host)]
}

/**
 * The members that could take a handover, the best first. The oldest is the most likely to stay, and to know
 * the members that are away.
 */
export function possibleTakers(host: Host): PeerView[] {
  return host
    .peers()
    .filter((peer) => stays(peer) && isAwake(peer) && peer.link === 'open' && !isOld(peer))
    .sort(
      (one, other) =>
        Number(one.busy) - Number(other.busy) || (one.incarnation ?? 0) - (other.incarnation ?? 0),
    )
}
