/** A mesh of three nodes in which charlie can be cut off from the others, and healed. */

import type { ExecutionContext } from 'ava'
import type { Node } from '../../../../src/index.ts'
import { HANGS_MS, peersOf, portOf, rerouted, startNode } from '../../../support/mesh.ts'
import { TcpProxy } from '../../../support/tcp-proxy.ts'

export interface CutMesh {
  readonly alpha: Node
  readonly bravo: Node
  readonly charlie: Node
  cut(): void
  heal(): void
}

export async function startCutMesh(t: ExecutionContext): Promise<CutMesh> {
  const peers = await peersOf(['alpha', 'bravo', 'charlie'], { network: 'plant' })
  const proxyOf = (name: string): Promise<TcpProxy> => TcpProxy.start(t, portOf(peers, name))
  const proxies = {
    alpha: await proxyOf('alpha'),
    bravo: await proxyOf('bravo'),
    charlie: await proxyOf('charlie'),
  }
  const start = (name: keyof typeof proxies, proxied: readonly (keyof typeof proxies)[]): Promise<Node> => {
    const addresses = Object.fromEntries(proxied.map((other) => [other, proxies[other].address]))
    return startNode(t, { name, peers: rerouted(peers, addresses), advertise: proxies[name].address })
  }
  // Alpha and bravo also know the true addresses of each other.
  const [alpha, bravo, charlie] = await Promise.all([
    start('alpha', ['charlie']),
    start('bravo', ['charlie']),
    start('charlie', ['alpha', 'bravo']),
  ])
  await Promise.all([alpha, bravo, charlie].map((node) => node.ready(HANGS_MS)))
  return {
    ...{ alpha, bravo, charlie },
    cut() {
      for (const proxy of Object.values(proxies)) proxy.cut()
    },
    heal() {
      for (const proxy of Object.values(proxies)) proxy.mend()
    },
  }
}
