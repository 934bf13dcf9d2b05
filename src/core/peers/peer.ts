/**
 * This node's view of one other member: the link, the liveness state, and the pending messages. The object
 * exists from when the peer is added until it is removed. Each state machine receives only its own field.
 */

import type { Timed } from '../../base/deadlines.ts'
import type { ConnectionId } from '../../base/ids.ts'
import type { PeerOperations } from '../rpc/pending-request.ts'
import type { PeerLiveness } from './detector.ts'
import { LinkHealth } from './link-health.ts'
import type { OutboundLink } from './links.ts'
import { LinkOutageStats } from './outages.ts'

export interface PeerDeps {
  readonly name: string
  readonly link: OutboundLink
  readonly liveness: PeerLiveness
  readonly operations: PeerOperations
}

export class Peer implements Timed {
  /** When this node stops waiting for the peer to restart after its Goodbye. */
  dueAt = 0
  dueIndex = -1
  readonly name: string
  readonly connection: ConnectionId
  readonly link: OutboundLink
  readonly liveness: PeerLiveness
  readonly outages = new LinkOutageStats()
  readonly health: LinkHealth
  /** Pending requests and one-way messages to the peer. */
  readonly operations: PeerOperations

  constructor({ name, link, liveness, operations }: PeerDeps) {
    this.name = name
    const { connection } = link
    this.connection = connection
    this.liveness = liveness
    this.link = link
    this.health = new LinkHealth(link, liveness)
    this.operations = operations
  }
}
