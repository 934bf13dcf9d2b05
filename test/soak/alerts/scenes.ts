/** What happens in the four meshes of the drill. They run side by side, since a stall takes a minute. */

import { join } from 'node:path'
import type { PostgresServer } from '../../support/postgres.ts'
import { BURST } from './app.ts'
import type { Incident, Judge } from './judge.ts'
import type { Site } from './site.ts'

const OF_RELEASE: readonly Incident[] = [
  {
    title: 'a needed verb has no provider',
    alert: 'ZmqnetServiceMissing',
    // Events stay, so only the newest one about this verb counts.
    cause: /"invoice" is missing(?!.*"invoice")/s,
  },
  { title: 'calls fail', alert: 'ZmqnetCallsFail price', cause: /"price" failed.*no price list/ },
  {
    title: 'a group has only keepers',
    alert: 'ZmqnetGroupWithoutMembers ship',
    cause: /"ship".*only keepers/,
    besides: ['ZmqnetGroupBehind ship'],
  },
  {
    title: "a group's handler is stuck",
    alert: 'ZmqnetGroupBehind audit',
    cause: /group: .*"audit".*(is behind|slot)/,
    besides: ['ZmqnetSubscriptionStuck audit/+'],
  },
  { title: 'jobs have no worker', alert: 'ZmqnetJobsStalled mail', cause: /stalled: .*"mail".*no worker/ },
  {
    title: 'hung handlers hold all slots',
    alert: 'ZmqnetJobsStalled render',
    cause: /stalled: .*"render".*no free slot/,
    besides: ['ZmqnetJobsRetrying render', 'ZmqnetJobAttemptsFail render'],
  },
  {
    title: 'jobs keep failing',
    alert: 'ZmqnetJobsRetrying charge',
    cause: /note retrying: .*"charge".*the bank refuses/,
    besides: ['ZmqnetJobAttemptsFail charge'],
  },
  { title: 'jobs wait behind a slow handler', alert: 'ZmqnetJobsBehind pdf', cause: /note backlog: .*"pdf"/ },
]

const OF_DATABASE: Incident = {
  title: 'the store takes no writes',
  alert: 'ZmqnetStoreServerProblem',
  cause: /finding store-server: .*read-only/,
}

const serving = (store: string) => ['--store', store, '--jobs', '--need', 'invoice']
const doneIn = ({ name }: Site) => `zmqnet_jobs_done_total{job="${name}",verb="mail"}`

/** A faulty release of the worker causes eight incidents, and its rollback repairs them. */
export async function faultyRelease(judge: Judge, site: Site): Promise<void> {
  await site.start(1, ['sound'])
  await site.start(0, ['shop'], serving(join(site.folder, 'store')))
  await judge.sees(`${site.name}: jobs get done`, `${doneIn(site)} > 0`)
  const release = async () => {
    await site.start(2, ['faulty', 'past'])
    await site.stop(1)
    await site.run('call', 'backlog')
  }
  const rollBack = async () => {
    await site.start(1, ['sound'])
    await site.stop(2)
    await site.run('jobs', 'promote', 'charge', '--retrying')
  }
  await judge.drill(site, OF_RELEASE, release, rollBack)
}

export async function readOnlyDatabase(judge: Judge, site: Site, database: PostgresServer): Promise<void> {
  const flags = [...serving(database.url), '--postgres-accept', 'fsync']
  await site.start(0, ['sound', 'shop'], flags)
  await judge.sees(`${site.name}: jobs get done`, `${doneIn(site)} > 0`)
  const setReadOnly = (value: string) => () =>
    database.sql(`alter system set default_transaction_read_only = ${value}; select pg_reload_conf()`)
  await judge.drill(site, [OF_DATABASE], setReadOnly('on'), setReadOnly('off'))
  await judge.sees(`${site.name}: jobs get done again`, `increase(${doneIn(site)}[10s]) > 0`)
  await site.stop(0)
}

export async function vanishedStore(judge: Judge, site: Site): Promise<void> {
  const startServer = () => site.start(1, ['sound'], serving(join(site.folder, 'store')))
  await site.start(0, ['sound'])
  await startServer()
  await judge.sees(`${site.name}: the store is usable`, `zmqnet_store_usable{job="${site.name}"} == 1`)
  const incident = { title: 'the store has vanished', alert: 'ZmqnetStoreGone', cause: /^no store$/m }
  await judge.drill(site, [incident], () => site.stop(1), startServer)
  for (const place of [1, 0]) await site.stop(place)
}

/** Routine work must fire nothing. `until` keeps the mesh under watch for as long as the incidents take. */
export async function routine(judge: Judge, site: Site, until: Promise<unknown>): Promise<void> {
  const startServer = (place: number) =>
    site.start(place, ['sound', 'shop'], serving(join(site.folder, 'store')))
  const hasMembers = (count: number) =>
    judge.sees(
      `${site.name}: Prometheus sees ${count} members`,
      `count(zmqnet_peers{job="${site.name}",state="alive"} == ${count - 1}) == ${count}`,
    )
  for (const place of [0, 1]) await startServer(place)
  await site.start(2, ['sound'])
  await hasMembers(3)
  for (const place of [0, 1]) {
    await site.stop(place)
    await startServer(place)
    await hasMembers(3)
  }
  await judge.firedOnly(site, [], 'after a rolling restart')
  await site.run('call', 'burst', '--timeout', '60s')
  await judge.sees(`${site.name}: the burst is done`, `${doneIn(site)} > ${BURST}`)
  await judge.firedOnly(site, [], 'after a burst')
  await site.stop(2)
  await hasMembers(2)
  await judge.firedOnly(site, [], 'after a scale-down')
  await site.run('store', 'export', join(site.folder, 'backup.jsonl'))
  await until
  await judge.firedOnly(site, [], 'after a backup')
}
