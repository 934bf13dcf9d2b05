/**
 * The examples of docs/guides/store.md and locks.md run unchanged on both engines, in processes of their own.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { EtcdCluster, hasEtcd, skipsWithoutEtcd } from '../../support/etcd.ts'
import { Example } from '../../support/example.ts'
import { temporaryFolder } from '../../support/mesh.ts'

const shared = {}
test.before(async () => {
  if (hasEtcd) shared.etcd = await EtcdCluster.open({ electionMs: 1000 })
})
test.after.always(() => shared.etcd?.close())

/** The processes do not meet, so they have only the store in common. */
function starter(t, engine, folder) {
  writeFileSync(join(folder, 'peers.json'), '{ "peers": [] , "seeds": ["ipc://nobody"] }')
  const hosts = engine === 'etcd' ? { ETCD_HOSTS: shared.etcd.hosts.join() } : {}
  const env = { ZMQNET_STATE_DIR: folder, ...hosts }
  return (file, ...args) => new Example(t, file, { folder, args, env })
}

for (const engine of ['lmdb', 'etcd']) {
  const check = (title, body) =>
    test(`on ${engine}, ${title}`, async (t) => {
      if (engine === 'etcd' && skipsWithoutEtcd(t)) return
      const folder = temporaryFolder(t)
      await body(t, starter(t, engine, folder))
    })

  check(
    'the example flags.mjs sees changed settings, which persist after all processes exit',
    async (t, start) => {
      const first = start('flags.mjs')
      await first.shows('{}')
      await start('flags.mjs', 'beta', 'on').finish()
      await first.shows('{"flags/beta":"on"}')
      await first.end()
      t.true(await start('flags.mjs').shows('{"flags/beta":"on"}'))
    },
  )

  check(
    'the example invoice.mjs rejects the write of a stale lock holder that was frozen',
    async (t, start) => {
      const frozen = start('invoice.mjs', '7', '120')
      await frozen.shows('0 is paid; press Enter to add 120')
      frozen.kill('SIGSTOP')
      const next = start('invoice.mjs', '7', '30')
      await next.shows('0 is paid; press Enter to add 30')
      next.say('')
      await next.showed('booked')
      frozen.say('')
      frozen.kill('SIGCONT')
      await frozen.showed('refused: a later holder has this invoice')
      t.true(await start('invoice.mjs', '7', '1').shows('30 is paid; press Enter to add 1'))
    },
  )
}
