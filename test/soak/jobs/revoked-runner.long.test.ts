/** A revoked runner gives way on each real engine that two members can share (J13). */

import test from 'ava'
import { Authority } from '../../../src/index.ts'
import { etcdStore } from '../../../src/integrations/etcd/store.ts'
import { postgresStore } from '../../../src/integrations/postgres/store.ts'
import { EtcdCluster, skipsWithoutEtcd } from '../../support/etcd.ts'
import {
  freePorts,
  HANGS_MS,
  LogLines,
  local,
  startNode,
  temporaryFolder,
  until,
} from '../../support/mesh.ts'
import { PostgresServer, skipsWithoutPostgres } from '../../support/postgres.ts'
import { stopwatch } from '../../support/steady-clock.ts'

/** docs/reference/jobs.md promises a valid runner within this time. */
const TAKEOVER_MS = 15_000
const PATIENT = { timeout: 4 * HANGS_MS }

/** Each starts its server, and returns a function that gives the option `store`. */
const ENGINES = {
  async LMDB(t) {
    const dir = temporaryFolder(t)
    return () => ({ dir })
  },
  async etcd(t) {
    if (skipsWithoutEtcd(t)) return undefined
    const { hosts } = await EtcdCluster.start(t, { size: 1 })
    return () => etcdStore({ hosts })
  },
  async PostgreSQL(t) {
    if (skipsWithoutPostgres(t)) return undefined
    const server = await PostgresServer.open({})
    t.teardown(() => server.close())
    return () => postgresStore({ url: server.url })
  },
}

async function workerOfNewJob({ jobs }) {
  const { id } = await jobs.add('who')
  return await jobs.result('who', id, PATIENT)
}

for (const [engine, open] of Object.entries(ENGINES))
  test.serial(
    `J13: a revoked job runner on ${engine} is replaced within 15 s, and never retakes the lock`,
    async (t) => {
      t.timeout(10 * HANGS_MS)
      const storeOf = await open(t)
      if (storeOf === undefined) return
      const authority = Authority.create('plant')
      const start = async (name) => {
        const bind = local((await freePorts(1))[0])
        const invite = authority.invite(name, { address: bind }).line
        const options = { invite, bind, stateDir: temporaryFolder(t), log: new LogLines() }
        const node = await startNode(t, { ...options, store: storeOf(), jobs: true })
        node.handle('who', () => name)
        return node
      }
      const former = await start('former')
      t.is(await workerOfNewJob(former), 'former')
      const valid = await start('valid')
      await until(
        () => former.peers()[0]?.link === 'open' && valid.peers()[0]?.link === 'open',
        'both are linked',
      )
      t.like(await valid.jobs.status(), { runner: 'former' })

      const elapsedMs = stopwatch()
      await valid.call(
        'zmqnet.revoke',
        { name: 'former', statement: authority.revoke('former') },
        { to: 'valid' },
      )
      await until(() => former.status().problem !== '', 'the runner has stood down')
      t.is(await workerOfNewJob(valid), 'valid')
      t.true(elapsedMs() < TAKEOVER_MS, `${elapsedMs()} ms`)
      t.like(await valid.jobs.status(), { runner: 'valid' })

      // A candidate that still waited for the lock would get it now, and so before one that starts later.
      await valid.close()
      const { id } = await former.jobs.add('who')
      t.like(await former.store.status(), { lockCount: 0 })
      const successor = await start('successor')
      t.is(await successor.jobs.result('who', id, PATIENT), 'successor')
      t.like(await successor.jobs.status(), { runner: 'successor' })
    },
  )
