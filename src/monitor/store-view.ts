/**
 * Reads the store status for a member's dashboard and metrics. No request is sent if the node metadata shows
 * that the mesh has no store.
 */

import type { Node } from '../assembly.ts'
import type { StoreStatus } from '../features/store/api.ts'
import { hostOf } from '../node/host.ts'

/** Returns undefined if the mesh has no store, or the node is closing. */
export async function storeStatusOf(node: Node): Promise<StoreStatus | undefined> {
  const members = hostOf(node).members()
  if (members.every(({ announced }) => announced['zmqnet.store'] === undefined)) return undefined
  const status = await node.store.status().catch(() => undefined)
  return status?.servers.length === 0 ? undefined : status
}
