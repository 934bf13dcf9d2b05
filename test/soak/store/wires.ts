/** Proxies between named parties, so that all connections of one party can be cut, whoever has dialed. */

import { TcpProxy } from '../../support/tcp-proxy.ts'
import type { Undo } from './faults.ts'

export class Wires {
  readonly #wires: { readonly ends: readonly string[]; readonly proxy: TcpProxy }[] = []

  /** Gives the address that leads to the port. */
  async add(ends: readonly string[], port: number): Promise<string> {
    const proxy = await TcpProxy.open(port)
    this.#wires.push({ ends, proxy })
    return proxy.address
  }

  /**
   * A silent cut lets nothing through, and delivers it all afterwards. Any other one ends the connections.
   * Undefined when the party has none.
   */
  cut(party: string, isSilent: boolean): Undo | undefined {
    const proxies = this.#wires.filter(({ ends }) => ends.includes(party)).map(({ proxy }) => proxy)
    if (proxies.every(({ connections }) => connections === 0)) return undefined
    for (const proxy of proxies) proxy[isSilent ? 'stall' : 'cut']()
    return () => {
      for (const proxy of proxies) proxy[isSilent ? 'resume' : 'mend']()
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#wires.map(({ proxy }) => proxy.close()))
  }
}
