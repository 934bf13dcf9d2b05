/**
 * Who closes a node that a server and a proxy of `ClientsModule` share. Nest closes the server first, from
 * version 12 on while HTTP requests still run, and the proxy after them.
 */

import type { Client, Node } from '../../assembly.ts'
import { hostOf, until } from '../../node/host.ts'
import { DRAIN_MS } from './packets.ts'

/** The nodes and clients that a proxy has yet to close. */
const owned = new WeakSet<Node | Client>()

export function ownByProxy(party: Node | Client): void {
  owned.add(party)
}

export function closeForProxy(party: Node | Client): Promise<void> {
  owned.delete(party)
  return party.close({ drain: DRAIN_MS })
}

/** Resolves when the handlers have ended. A proxy can then use the node for up to one more `drain`. */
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
