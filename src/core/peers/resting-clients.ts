/**
 * The heartbeats of a node for its clients that wait for nothing (L24 in README.md). To wake up for the
 * heartbeat of each client and to answer it costs a node several times as much as to send heartbeats to many
 * clients in one turn. The clients hear their node as often as before, so they notice its end as soon.
 */

import type { Deadlines, Timed, Timers } from '../../base/deadlines.ts'
import type { ConnectionId } from '../../base/ids.ts'
import type { Out } from '../wire/out.ts'
import { LONGEST_TICKS, RESTING_TICK_MS } from './heartbeats.ts'

/** Heartbeats leave together at this many moments in a tick, so that no turn sends all of them. */
const TURNS_PER_TICK = 10

interface Resting extends Timed {
  readonly connection: ConnectionId
}

export interface RestingSettings {
  /** The tick of a small mesh: a client does not know how large the mesh is. */
  readonly tickMs: number
  readonly loopDelayMs: (now: number) => number
}

export class RestingClients {
  /** Each one has a session, so there are at most MAX_CLIENTS. */
  readonly #clients = new Map<ConnectionId, Resting>()
  readonly #deadlines: Deadlines<Resting>
  readonly #settings: RestingSettings
  readonly #out: Pick<Out<never>, 'send'>
  #isStopped = false

  constructor(timers: Timers, settings: RestingSettings, out: Pick<Out<never>, 'send'>) {
    this.#deadlines = timers.add((now, client) => this.#send(now, client))
    this.#settings = settings
    this.#out = out
  }

  /** A heartbeat of a client arrived. Its tick says whether the client rests. */
  heard(now: number, connection: ConnectionId, tickMs: number): void {
    if (tickMs !== RESTING_TICK_MS || this.#isStopped) this.remove(connection)
    else if (!this.#clients.has(connection)) {
      const client = { connection, dueAt: 0, dueIndex: -1 }
      this.#clients.set(connection, client)
      this.#schedule(now, client)
    }
  }

  has(connection: ConnectionId): boolean {
    return this.#clients.has(connection)
  }

  remove(connection: ConnectionId): void {
    const client = this.#clients.get(connection)
    if (client !== undefined) this.#deadlines.remove(client)
    this.#clients.delete(connection)
  }

  /** The node has said goodbye, and sends no more heartbeats (X1). */
  stop(): void {
    this.#isStopped = true
    for (const connection of this.#clients.keys()) this.remove(connection)
  }

  #schedule(now: number, client: Resting): void {
    const { tickMs } = this.#settings
    const latestAt = now + Math.round(LONGEST_TICKS * tickMs)
    this.#deadlines.set(client, latestAt - (latestAt % Math.ceil(tickMs / TURNS_PER_TICK)))
  }

  #send(now: number, client: Resting): void {
    const { tickMs, loopDelayMs } = this.#settings
    this.#schedule(now, client)
    this.#out.send(client.connection, {
      kind: 'heartbeat',
      number: 0,
      wantsReply: false,
      hearsNothing: false,
      loopDelayMs: loopDelayMs(now),
      tickMs,
      hash: 0,
    })
  }
}
