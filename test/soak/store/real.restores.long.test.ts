/** The proof of restores (P11) on the real engines. Two members serve the store. */

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'
import { postgresStore } from '../../../src/integrations/postgres/store.ts'
import { EtcdCluster, skipsWithoutEtcd } from '../../support/etcd.ts'
import { HANGS_MS, peersOf, startClient, startNode, temporaryFolder } from '../../support/mesh.ts'
import {
  PgBouncer,
  PostgresServer,
  skipsWithoutPgBouncer,
  skipsWithoutPostgres,
} from '../../support/postgres.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { monotonicMs } from './history.ts'
import { proveRestore, proveRestoredLifetimes } from './restores.ts'

async function start(t, store) {
  const peers = await peersOf(['a', 'b', 'c', 'd'])
  const serve = () => Promise.all(['a', 'b'].map((name) => startNode(t, { name, peers, store })))
  let servers = await serve()
  const users = await Promise.all(['c', 'd'].map((name) => startNode(t, { name, peers })))
  await Promise.all(users.map((node) => node.ready(HANGS_MS)))
  const client = await startClient(t, 'c', { peers })
  const whileDown = async (work) => {
    await Promise.all(servers.map((node) => node.close()))
    await work()
    servers = await serve()
  }
  return { stores: [...users, client].map((party) => party.store), whileDown, pause, now: monotonicMs }
}

const PROOFS = Object.entries({
  'consistency guarantees': proveRestore,
  lifetimes: proveRestoredLifetimes,
})

for (const [what, prove] of PROOFS)
  test.serial(`restoring a copy of the LMDB folder preserves the keys' ${what}`, async (t) => {
    const folder = temporaryFolder(t)
    const [dir, copy] = [join(folder, 'store'), join(folder, 'copy')]
    const site = await start(t, { dir })
    const backUp = () => site.whileDown(() => cpSync(dir, copy, { recursive: true }))
    const restore = () =>
      site.whileDown(() => {
        rmSync(dir, { recursive: true })
        cpSync(copy, dir, { recursive: true })
      })
    t.deepEqual(await prove({ ...site, backUp, restore }), [])
  })

for (const [what, prove] of PROOFS)
  for (const bumps of [0, 30])
    test.serial(
      `a live etcd snapshot restore, then ${bumps} unrelated writes, preserves the keys' ${what}`,
      async (t) => {
        if (skipsWithoutEtcd(t)) return
        const cluster = await EtcdCluster.start(t, { size: 1 })
        const file = join(temporaryFolder(t), 'snapshot.db')
        const site = await start(t, etcdStore({ hosts: cluster.hosts }))
        const backUp = () => cluster.control('snapshot', 'save', file)
        const restore = async () => {
          await cluster.restore(file)
          for (let count = 0; count < bumps; count++) await cluster.control('put', 'other', 'program')
        }
        t.deepEqual(await prove({ ...site, backUp, restore }), [])
      },
    )

/** The server and its connections stay, so only the tables show this restore. */
function dumpOf(t, server) {
  const file = join(temporaryFolder(t), 'dump')
  return {
    backUp: () => server.run('pg_dump', '--format=custom', '--schema=zmqnet*', `--file=${file}`),
    restore: () => server.run('pg_restore', '--clean', '--if-exists', '--single-transaction', file),
  }
}

/** The standby stops at the backup, so its promotion loses all later writes. */
function laggingStandbyOf(t, server, address) {
  const found = {}
  t.teardown(() => found.standby?.close())
  return {
    async backUp() {
      found.standby = await server.standby()
      await found.standby.stop()
    },
    async restore() {
      await server.close()
      await found.standby.restart()
      await found.standby.promote()
      address.targetPort = found.standby.port
    },
  }
}

const RESTORES = { pg_restore: dumpOf, 'an asynchronous failover': laggingStandbyOf }

for (const [what, prove] of PROOFS)
  for (const [how, backupOf] of Object.entries(RESTORES))
    for (const isPooled of [false, true]) {
      // Lifetimes take 10 s, so each restore and each route has them once.
      if (prove === proveRestoredLifetimes && isPooled !== (backupOf === dumpOf)) continue
      test.serial(
        `${how} ${isPooled ? 'behind PgBouncer' : 'of PostgreSQL'} preserves the keys' ${what}`,
        async (t) => {
          if ((isPooled ? skipsWithoutPgBouncer : skipsWithoutPostgres)(t)) return
          const server = await PostgresServer.start(t)
          const address = await TcpProxy.start(t, server.port)
          const { port } = isPooled ? await PgBouncer.start(t, server, address.port) : address
          const site = await start(t, postgresStore({ url: server.urlAt(port) }))
          t.deepEqual(await prove({ ...site, ...backupOf(t, server, address) }), [])
        },
      )
    }
