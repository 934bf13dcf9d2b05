/**
 * The key `oneWay` of `zmqnet status --json`, as in release 0.1.
 */

import type { NodeStatus } from '../node/api/views.ts'

/** The pairs of nodes in which only the first one reports the other as alive, with an open link. */
export function oneWaysOf(statuses: readonly NodeStatus[]): { sees: string; seen: string }[] {
  const reaches = new Map(
    statuses.map(({ name, peers }) => [
      name,
      new Map(peers.map((peer) => [peer.name, peer.state === 'alive' && peer.link === 'open'])),
    ]),
  )
  return [...reaches].flatMap(([sees, others]) =>
    [...others]
      .filter(([seen, isReached]) => isReached && reaches.get(seen)?.get(sees) === false)
      .map(([seen]) => ({ sees, seen })),
  )
}
