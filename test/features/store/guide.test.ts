/**
 * The examples of docs/guides/store.md and locks.md run unchanged on both engines, in processes of their own.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { EtcdCluster, hasEtcd, skipsWithoutEtcd } from '../../support/etcd.ts'
import { Example } from '../../support/example.ts'
import { temporaryFolder, until } from '../../support/mesh.ts'

const shared = {}
test.before(async () => {
  if (hasEtcd) shared.etcd = await EtcdCluster.open({ electionMs: 1000 })
})
test.after.always(() => shared.etcd?.close())

/** The processes do not meet, so they have only the store in common. */
function starter(t, engine) {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'peers.json'), '{ "peers": [] , "seeds": ["ipc://nobody"] }')
  const hosts = engine === 'etcd' ? { ETCD_HOSTS: shared.etcd.hosts.join() } : {}
  const env = { ZMQNET_STATE_DIR: folder, SCHEDULE: '* * * * * *', ...hosts }
  return (file, ...args) => new Example(t, file, { folder, args, env })
}

for (const engine of ['lmdb', 'etcd']) {
  const check = (title, body) =>
    test(`on ${engine}, ${title}`, async (t) => {
      if (engine !== 'etcd' || !skipsWithoutEtcd(t)) await body(t, starter(t, engine))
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
