/** The engines on which the proof runs in real processes. A further engine is one more entry. */

import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { NodeOptions } from '../../../src/index.ts'

/** From the loss of a primary to the promotion. As at a managed service, it outlasts the runner's lock. */
const FAILOVER_MS = 20_000

interface Opened<Place> {
  readonly place: Place
  /** With it, the proof has a further step. */
  failOver?(): Promise<void>
  close?(): Promise<void>
}

interface Backing<Place = unknown> {
  /** Starts the servers, if it has any. The place goes to each serving member as JSON. */
  open(folder: string): Promise<Opened<Place>>
  /** In a serving member: its option `store`. `old` is the library of an earlier release that it runs. */
  storeAt(place: Place, old?): Promise<NodeOptions['store']>
}

export const BACKINGS: Record<string, Backing> = {
  lmdb: {
    open: async (folder) => ({ place: { dir: join(folder, 'store') } }),
    storeAt: async (place) => place,
  },
  etcd: {
    async open() {
      const { EtcdCluster, hasEtcd } = await import('../../support/etcd.ts')
      if (!hasEtcd) throw new Error('There is no etcd: apt install etcd-server etcd-client')
      const cluster = await EtcdCluster.open({ electionMs: 1000 })
      return { place: { hosts: cluster.hosts }, close: () => cluster.close() }
    },
    storeAt: async (place, old) => (await (old?.loadEtcd() ?? import('zmqnet/etcd'))).etcdStore(place),
  },
  postgres: postgresBacking({ isPooled: false }),
  pgbouncer: postgresBacking({ isPooled: true }),
}

function postgresBacking(options: { readonly isPooled: boolean }): Backing {
  return {
    async open() {
      const cluster = await (await import('../../support/postgres-cluster.ts')).PostgresCluster.open(options)
      return {
        place: { url: cluster.primary.urlAt(cluster.port) },
        failOver: () => cluster.failOver(() => pause(FAILOVER_MS)).then(() => cluster.heal()),
        close: () => cluster.close(),
      }
    },
    storeAt: async (place, old) => (old?.postgres ?? (await import('zmqnet/postgres'))).postgresStore(place),
  }
}
