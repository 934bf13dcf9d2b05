/**
 * The tests of all engines, on three processes of etcd.
 */

import test from 'ava'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'
import { engineSuite } from '../../features/store/engine-suite.ts'
import { EtcdCluster, hasEtcd, skipsWithoutEtcd } from '../../support/etcd.ts'

let cluster: EtcdCluster
let stores = 0

if (hasEtcd) {
  test.before(async () => {
    cluster = await EtcdCluster.open()
  })
  test.after.always(() => cluster?.close())
  engineSuite('etcd', () => {
    const network = `net${stores++}`
    // Each engine has a member of its own, so that a stale read would show.
    let engines = 0
    return () => etcdStore({ hosts: cluster.hosts[engines++ % 3] }).connect(network)
  })
} else test('the etcd engine passes the shared storage engine suite', (t) => void skipsWithoutEtcd(t))
