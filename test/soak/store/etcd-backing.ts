/** Three etcd processes behind the serving members of a proof, and the faults that strike their leader. */

import type { EtcdCluster, EtcdMember } from '../../support/etcd.ts'
import type { Place } from '../engines.ts'
import { type FaultKind, SERVERS, type Undo } from './faults.ts'
import type { Backing } from './processes.ts'
import { Wires } from './wires.ts'

export class EtcdBacking implements Backing {
  readonly #cluster: EtcdCluster
  readonly #wires = new Wires()
  readonly #places = new Map<string, Place>()
  #cuts = 0

  private constructor(cluster: EtcdCluster) {
    this.#cluster = cluster
  }

  static async before(cluster: EtcdCluster): Promise<EtcdBacking> {
    const backing = new EtcdBacking(cluster)
    const ports = backing.#cluster.hosts.map((host) => Number(host.split(':').at(-1)))
    for (const server of SERVERS) {
      const hosts = await Promise.all(ports.map((port) => backing.#wires.add([server], port)))
      backing.#places.set(server, { hosts })
    }
    return backing
  }

  placeOf(server: string): Place {
    return this.#places.get(server) as Place
  }

  cutFrom(server: string): Undo | undefined {
    this.#cuts += 1
    return this.#wires.cut(server, this.#cuts % 2 === 1)
  }

  /** A leader that is cut off still has its clients, and could give them stale values. */
  get faults(): FaultKind[] {
    const kind = (name: string, act: (leader: EtcdMember) => unknown): FaultKind => ({
      name,
      strike: async () => {
        const leader = await this.#cluster.leader()
        await act(leader)
        // The fault has happened when the others have chosen a new leader.
        await this.#cluster.leader()
        return { victim: leader.host, silences: false, undo: () => this.#cluster.heal() }
      },
    })
    return [
      kind('leader of etcd killed', (leader) => leader.kill()),
      kind('leader of etcd frozen', (leader) => leader.freeze()),
      kind('leader of etcd cut off', (leader) => leader.cutOff()),
    ]
  }

  async restart(): Promise<void> {
    await Promise.all(this.#cluster.members.map((member) => member.kill()))
    await this.#cluster.heal()
  }

  async close(): Promise<void> {
    await Promise.all([this.#wires.close(), this.#cluster.close()])
  }
}
