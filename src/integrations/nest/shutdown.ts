/**
 * Who closes a node that a server shares with its owners: the module, and the proxies of `ClientsModule`.
 * Nest closes the server first, from version 12 on while HTTP requests still run, and the owners after them.
 */

import type { Client, Node } from '../../assembly.ts'
import { hostOf, until } from '../../node/host.ts'
import { DRAIN_MS } from './packets.ts'

/** The nodes and clients that an owner has yet to close, each with the owners that hold it open. */
const owned = new WeakMap<Node | Client, Set<Owner>>()

export interface Owner {
  /** Keeps the node or client open until `release`. Only an owner that is sure to be closed may do so. */
  hold(): void
  /** Closes the node or client, unless another owner holds it. */
  release(): Promise<void>
}

export function own(party: Node | Client, drain = DRAIN_MS): Owner {
  const holders = owned.get(party) ?? new Set()
  owned.set(party, holders)
  const owner: Owner = {
    hold: () => void holders.add(owner),
    async release() {
      holders.delete(owner)
      if (holders.size > 0) return
      owned.delete(party)
      await party.close({ drain })
    },
  }
  return owner
}

/** Resolves when the handlers have ended. An owner can then use the node for up to one more `drain`. */
export function closeForServer(node: Node, drain = DRAIN_MS): Promise<void> {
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
