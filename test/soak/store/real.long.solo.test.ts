/** The shortest proof of the store with real processes: each fault once, on each engine. */

import test from 'ava'
import { skipsWithoutEtcd } from '../../support/etcd.ts'
import { temporaryFolder } from '../../support/mesh.ts'
import { skipsWithoutPgBouncer } from '../../support/postgres.ts'
import { proveReal } from './real.ts'

/** PostgreSQL runs only behind PgBouncer, which has all its faults and one more. */
const SKIPS = { lmdb: () => false, etcd: skipsWithoutEtcd, pgbouncer: skipsWithoutPgBouncer }

for (const [engine, skips] of Object.entries(SKIPS))
  test.serial(
    `the store on ${engine} stays consistent for five real processes under each injected fault`,
    async (t) => {
      if (skips(t)) return
      const plan = { seed: 1, paceMs: 150, hasCounters: false }
      const { findings, shortfalls } = await proveReal(engine, plan, temporaryFolder(t))
      t.deepEqual([...findings.map(({ kind, text }) => `${kind}: ${text}`), ...shortfalls], [])
    },
  )
