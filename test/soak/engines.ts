/** The engines on which the proofs of the store and of jobs run in real processes. */

import { createRequire } from 'node:module'
import { join } from 'node:path'

export type Place =
  | { readonly dir: string }
  | { readonly hosts: readonly string[] }
  | { readonly url: string }

/** Starts the servers of an engine, if it has any. The place goes to each serving member as JSON. */
export async function openEngine(engine: string, folder: string, etcdOptions = {}) {
  if (engine === 'lmdb') return { place: { dir: join(folder, 'store') } }
  if (engine === 'etcd') {
    const { EtcdCluster, hasEtcd } = await import('../support/etcd.ts')
    if (!hasEtcd) throw new Error('There is no etcd: apt install etcd-server etcd-client')
    const cluster = await EtcdCluster.open(etcdOptions)
    return { place: { hosts: cluster.hosts }, cluster }
  }
  const { PostgresCluster } = await import('../support/postgres-cluster.ts')
  const cluster = await PostgresCluster.open({ isPooled: engine === 'pgbouncer' })
  return { place: { url: cluster.primary.urlAt(cluster.port) }, cluster }
}

/**
 * In the process of a party: the package as users get it, or the library of an earlier release, and the option
 * `store` for this place.
 */
export async function loadParty(place: Place | undefined, releaseFile: string | undefined) {
  const old = releaseFile && createRequire(import.meta.url)(releaseFile)
  const { connect, createNode } = old || (await import('zmqnet'))
  let store: unknown = place ?? false
  if (place && 'hosts' in place)
    store = (await (old ? old.loadEtcd() : import('zmqnet/etcd'))).etcdStore(place)
  if (place && 'url' in place)
    store = (old ? old.postgres : await import('zmqnet/postgres')).postgresStore(place)
  return { connect, createNode, store }
}
