/**
 * A party in a process of its own. Each entry goes to a file with one system call before the party goes on,
 * so SIGKILL loses nothing but, at worst, the end of the last line. processes.ts starts it.
 */

import { subscribe } from 'node:diagnostics_channel'
import { openSync, writeSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import type { LoadedPeers } from '../../../src/index.ts'
import { randomFor } from '../../../src/sim/seeds.ts'
import type { Running } from '../../support/child.ts'
import { stalls, steadyNow } from '../../support/steady-clock.ts'
import { loadParty, type Place } from '../engines.ts'
import { PARTIES } from './faults.ts'
import { monotonicMs } from './history.ts'
import { Party, recordBatches } from './party.ts'
import type { PlantName } from './plants.ts'

export interface Role {
  readonly name: string
  readonly life: string
  readonly seed: number
  readonly paceMs: number
  readonly hasCounters?: boolean | undefined
  readonly historyPath: string
  /** Its own address, and a proxy for each other member. */
  readonly peers: LoadedPeers
  /** Undefined for the client. */
  readonly advertise: string | undefined
  readonly place: Place | undefined
  readonly plant: PlantName | undefined
  /** The library of an earlier release, if the party runs that. */
  readonly release?: string | undefined
}

export type Order = 'start' | 'nextHold' | 'catchUp' | 'readAll'

/** A planted fault needs the modules inside of the product. Other runs take the package, as users do. */
async function load({ place, plant, release }: Role) {
  if (plant === undefined) return await loadParty(place, release)
  const { changed, PLANTS } = await import('./plants.ts')
  const { lmdbStore } = await import('../../../src/integrations/lmdb/engine.ts')
  const { etcdStore } = await import('../../../src/integrations/etcd/store.ts')
  const { postgresStore } = await import('../../../src/integrations/postgres/store.ts')
  const source =
    place &&
    ('dir' in place ? lmdbStore(place.dir) : 'url' in place ? postgresStore(place) : etcdStore(place))
  const store = source && changed(source, PLANTS[plant].change, pause)
  return { ...(await import('../../../src/index.ts')), store }
}

process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
/** The only child of a node is the process in which LMDB runs. */
let lmdb: Running['process'] | undefined
subscribe('child_process', (message) => {
  const child = (message as { process: Running['process'] }).process
  lmdb = child
  child.once('spawn', () => process.send?.({ enginePid: child.pid }))
  child.once('exit', () => lmdb === child && process.send?.({ enginePid: undefined }))
})
const role: Role = JSON.parse(process.argv[2] ?? '')
const { name, life, peers, advertise } = role
const { connect, createNode, store = false } = await load(role)
// A client keeps to its seeds, because the addresses that it learns from a member lead around its cut.
const user =
  advertise === undefined
    ? await connect({ seeds: peers.peers.map(({ address }) => address), move: false })
    : await createNode({ name, peers, advertise, store })
const file = openSync(role.historyPath, 'a')
const record = (entry) => void writeSync(file, `${JSON.stringify(entry)}\n`)
if (store)
  stalls.on('stall', (ms) => record({ type: 'stall', fromMs: monotonicMs() - ms, toMs: monotonicMs() }))
steadyNow()
if (advertise !== undefined) recordBatches(user, record)
const party = new Party({
  name,
  index: PARTIES.indexOf(name),
  life,
  store: user.store,
  random: randomFor(role.seed, life),
  paceMs: role.paceMs,
  hasCounters: role.hasCounters,
  now: monotonicMs,
  pause,
  record,
})
process.on('message', async (order: Order) => {
  await party[order]()
  process.send?.(order)
})
process.send?.('ready')
