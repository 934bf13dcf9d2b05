/**
 * The examples of docs/guides/store.md and locks.md run unchanged on both engines, in processes of their own.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { createNode } from 'zmqnet'
import { etcdStore } from 'zmqnet/etcd'
import { EtcdCluster, hasEtcd, skipsWithoutEtcd } from '../../support/etcd.ts'
import { Example } from '../../support/example.ts'
import { HANGS_MS, local, temporaryFolder, until } from '../../support/mesh.ts'

const shared = {}
test.before(async () => {
  if (hasEtcd) shared.etcd = await EtcdCluster.open({ electionMs: 1000 })
})
test.after.always(() => shared.etcd?.close())

/** The processes do not meet, so they have only the store in common. */
function starter(t, engine, folder) {
  writeFileSync(join(folder, 'peers.json'), '{ "peers": [] , "seeds": ["ipc://nobody"] }')
  const hosts = engine === 'etcd' ? { ETCD_HOSTS: shared.etcd.hosts.join() } : {}
  const env = { ZMQNET_STATE_DIR: folder, SCHEDULE: '* * * * * *', ...hosts }
  return (file, ...args) => new Example(t, file, { folder, args, env })
}

async function openStore(t, engine, stateDir) {
  const store = engine === 'etcd' ? etcdStore({ hosts: shared.etcd.hosts }) : true
  const node = await createNode({ network: 'shop', bind: local(0), seeds: [], stateDir, store })
  t.teardown(() => node.close({ drain: 0 }))
  return node.store
}

for (const engine of ['lmdb', 'etcd']) {
  const check = (title, body) =>
    test(`on ${engine}, ${title}`, async (t) => {
      if (engine === 'etcd' && skipsWithoutEtcd(t)) return
      const folder = temporaryFolder(t)
      await body(t, starter(t, engine, folder), () => openStore(t, engine, folder))
    })

  check('flags.mjs follows settings, which outlive all processes', async (t, start) => {
    const first = start('flags.mjs')
    await first.shows('{}')
    await start('flags.mjs', 'beta', 'on').finish()
    await first.shows('{"flags/beta":"on"}')
    await first.end()
    t.true(await start('flags.mjs').shows('{"flags/beta":"on"}'))
  })

  check('the database of invoice.mjs refuses a holder that was frozen', async (t, start) => {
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
  })

  check('outbox.mjs runs each confirmed job after all its processes were killed', async (t, start, open) => {
    const emails = Array.from({ length: 40 }, (_, index) => `${index}@example.com`)
    const all = [start('outbox.mjs', ...emails.slice(0, 20)), start('outbox.mjs', ...emails.slice(20), 'bad')]
    const said = (word) =>
      all.flatMap(({ lines }) =>
        lines.filter((line) => line.startsWith(word)).map((line) => line.split(' ')[1]),
      )
    await until(() => said('confirmed').length > emails.length && said('mailed').length > 0, 'the orders')
    await Promise.all(all.map((each) => each.end('SIGKILL')))
    const before = said('mailed').length
    t.true(before < emails.length, 'jobs are open at the crash')

    all.push(start('outbox.mjs'), start('outbox.mjs'))
    await until(() => said('mailed').length > before, 'the next leader')
    const store = await open()
    for await (const _ of store.watch('jobs/', { signal: AbortSignal.timeout(HANGS_MS) }))
      if ((await store.list('jobs/')).entries.length === 0) break
    await Promise.all(all.map((each) => each.end()))
    t.deepEqual([...new Set(said('mailed'))].sort(), emails.sort())
    t.true(said('mailed').length <= emails.length + 1, 'only the job that was running is repeated')
    const { entries } = await store.list('failed/')
    t.deepEqual(
      entries.map(({ value }) => value.body),
      [{ email: 'bad' }],
    )
  })

  check('nightly.mjs neither repeats nor skips a night in a rolling restart', async (t, start) => {
    const all = [start('nightly.mjs'), start('nightly.mjs')]
    const running = new Set(all)
    const nights = () => all.flatMap(({ lines }) => lines.map((line) => Date.parse(line.slice(8)))).sort()
    const leader = () => until(() => [...running].find(({ lines }) => lines.length > 0), 'a night')
    // The last two stop together, so that nights are due while nobody runs.
    for (const isLast of [false, false, true]) {
      const stopping = isLast ? [await leader(), ...running] : [await leader()]
      await Promise.all([...new Set(stopping)].map((each) => running.delete(each) && each.end('SIGTERM')))
      if (isLast) await until(() => Date.now() > nights().at(-1) + 2100, 'two nights without a process')
      all.push(start('nightly.mjs'))
      running.add(all.at(-1))
    }
    const now = Date.now()
    await until(() => nights().at(-1) > now, 'the present night')
    t.deepEqual(
      nights(),
      nights().map((_, index) => nights()[0] + index * 1000),
    )
  })
}
