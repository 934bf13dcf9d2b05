/** PostgreSQL with a synchronous standby behind the serving members of a proof, and its faults. */

import { setTimeout as pause } from 'node:timers/promises'
import { until } from '../../support/mesh.ts'
import type { PostgresCluster } from '../../support/postgres-cluster.ts'
import type { Place } from '../engines.ts'
import { type FaultKind, SERVERS, type Undo } from './faults.ts'
import type { Backing } from './processes.ts'
import { Wires } from './wires.ts'

/** Each of these faults stops the whole store. So it gets the time for so many commits before the next. */
const COMMITS_BETWEEN = 100
/** Longer than the bound on silence, so that commits get their answers on retired connections. */
const STALL_MS = 3500
const TRANSACTIONS = 'txid_snapshot_xmax(txid_current_snapshot())'
const TERMINATE = "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'shop'"

export class PostgresBacking implements Backing {
  readonly #cluster: PostgresCluster
  readonly #wires = new Wires()
  readonly #places = new Map<string, Place>()
  #cuts = 0

  private constructor(cluster: PostgresCluster) {
    this.#cluster = cluster
  }

  static async before(cluster: PostgresCluster): Promise<PostgresBacking> {
    const backing = new PostgresBacking(cluster)
    for (const server of SERVERS) {
      const address = await backing.#wires.add([server], cluster.port)
      backing.#places.set(server, { url: cluster.primary.urlAt(Number(address.split(':').at(-1))) })
    }
    return backing
  }

  placeOf(server: string): Place {
    return this.#places.get(server) as Place
  }

  cutFrom(server: string): Undo | undefined {
    this.#cuts += 1
    return this.#wires.cut(server, this.#cuts % 2 === 1)
  }

  get faults(): FaultKind[] {
    const cluster = this.#cluster
    const kind = (name: string, act: () => unknown): FaultKind => ({
      name,
      strike: async () => {
        const count = Number(await cluster.primary.sql(`select ${TRANSACTIONS}`))
        await cluster.primary.until(`select ${TRANSACTIONS} > ${count + COMMITS_BETWEEN}`)
        await act()
        return { victim: 'PostgreSQL', silences: false, undo: () => cluster.heal() }
      },
    })
    return [
      kind('PostgreSQL killed', () => cluster.primary.crash()),
      kind('PostgreSQL frozen', () => cluster.primary.freeze()),
      kind('PostgreSQL stalled', () => {
        cluster.primary.freeze()
        return pause(STALL_MS)
      }),
      kind('sessions of PostgreSQL terminated', () => cluster.primary.sql(TERMINATE)),
      kind('connections to PostgreSQL silenced', () => this.#silence()),
      kind('standby promoted', () => cluster.failOver()),
      ...(cluster.pooler ? [kind('PgBouncer killed', () => cluster.pooler.kill())] : []),
    ]
  }

  /** Lasts until a new connection has an answer. What the old ones carried arrives after the fault. */
  async #silence(): Promise<void> {
    const { address } = this.#cluster
    address.stallPresent()
    const { toDialer } = address.bytes
    await until(() => address.bytes.toDialer > toDialer, 'a new connection to PostgreSQL', 60_000)
  }

  async restart(): Promise<void> {
    await this.#cluster.primary.crash()
    await this.#cluster.heal()
  }

  async close(): Promise<void> {
    await Promise.all([this.#wires.close(), this.#cluster.close()])
  }
}
