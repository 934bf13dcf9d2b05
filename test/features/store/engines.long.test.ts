/**
 * One suite of the API on all three engines: in memory, LMDB, and three processes of etcd.
 */

import test from 'ava'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'
import { MemoryStore } from '../../../src/sim/store.ts'
import { EtcdCluster, skipsWithoutEtcd } from '../../support/etcd.ts'
import { temporaryFolder } from '../../support/mesh.ts'
import { storeSuite } from './store-suite.ts'

const access = { after: (_ms, task) => setImmediate(task), turn: (task) => task(), isCutOff: () => false }
storeSuite('the engine in memory', () => new MemoryStore().sourceFor(access))

storeSuite('LMDB', (t) => ({ dir: temporaryFolder(t) }))

const shared = { stores: 0 }
test.after.always(() => shared.etcd?.close())
storeSuite('etcd', async (t) => {
  if (skipsWithoutEtcd(t)) return undefined
  shared.etcd ??= await EtcdCluster.open({ electionMs: 2000 })
  shared.stores += 1
  return etcdStore({ hosts: shared.etcd.hosts, prefix: `suite/${shared.stores}/` })
})
