/**
 * The entry `zmqnet/etcd`: a store that survives the loss of a machine. The package etcd3 is loaded at the
 * first use of the store, so that importing this file costs nothing.
 */

import type { EngineSource } from '../../features/store/engine.ts'
import type { EtcdOptions } from './api.ts'
import { EtcdEngine } from './engine.ts'
import { readOptions } from './options.ts'

export type { EtcdOptions, EtcdTls } from './api.ts'

/**
 * Gives the value for the option `store` of a node that serves a store in etcd (3.4 and 3.5). It needs
 * the package etcd3. Wrong options throw CONFIG. It does not connect: while etcd cannot be used, the node
 * runs and the operations of its store fail.
 */
export function etcdStore(options: EtcdOptions): EngineSource {
  const settings = readOptions(options)
  const { addresses, prefix, tls } = settings
  const hosts = `etcd://${addresses.join(',')}`
  const notes = [tls && 'TLS', prefix && `prefix ${prefix}`].filter(Boolean)
  return {
    kind: 'etcd',
    location: notes.length === 0 ? hosts : `${hosts} (${notes.join(', ')})`,
    connect: (network) => new EtcdEngine(settings, prefix ?? `zmqnet/${network}/`),
  }
}
