/**
 * Coordinates closing a node that a server shares with its owners: the module and the `ClientsModule`
 * proxies. Nest closes the server first (from version 12, while HTTP requests are still running), then the
 * owners.
 */

import type { Client, Node } from '../../assembly.ts'
import { DEFAULT_DRAIN_MS } from '../../config/duration.ts'
import { until } from '../../node/facades/async.ts'
import { hostOf } from '../../node/host.ts'

/** The nodes and clients that an owner must still close, each with the owners that have not released it. */
const owned = new WeakMap<Node | Client, Set<Owner>>()

export interface Owner {
  /** True if Nest releases this owner when its application shuts down. */
  isInApplication: boolean
  /**
   * Closes the node or client unless it has another owner. An owner in an application ignores owners outside
   * one, because `ClientsModule` also creates proxies that are never imported, and so never closed.
   */
  release(): Promise<void>
}

export function own(node: Node | Client, drain = DEFAULT_DRAIN_MS): Owner {
  const owners = owned.get(node) ?? new Set()
  const owner: Owner = {
    isInApplication: false,
    async release() {
      owners.delete(owner)
      if ([...owners].some((other) => other.isInApplication || !owner.isInApplication)) return
      owned.delete(node)
      await node.close({ drain })
    },
  }
  owned.set(node, owners.add(owner))
  return owner
}

/** Resolves when the handlers have finished. Owners can then use the node for up to one more `drain`. */
export function closeForServer(node: Node, drain = DEFAULT_DRAIN_MS): Promise<void> {
  const host = hostOf(node)
  return new Promise((resolve, reject) => {
    const handOver = async (): Promise<void> => {
      resolve()
      await until(host, () => !owned.has(node), { withinMs: drain })
    }
    host.onClose({ handOver: () => (owned.has(node) ? handOver() : undefined) })
    node.close({ drain }).then(resolve, reject)
  })
}
