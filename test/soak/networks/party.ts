/** The judge's end of one party-process.ts. */

import { EventEmitter, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Running } from '../../support/child.ts'
import type { Host, Network } from './network.ts'

const SCRIPT = fileURLToPath(new URL('./party-process.js', import.meta.url))
/** It only ends a hang, so it exceeds the deadline of the upload. */
const ANSWER_MS = 120_000

export interface Role {
  readonly name: string
  readonly options: object
  readonly isClient: boolean
  /** The file of another release's library. */
  readonly library?: string
}

/** A line for the log, or the answer to the order with this id. The id 0 says that the process is ready. */
export interface Report {
  readonly text?: string
  /** The kind of problem that the text describes. */
  readonly problem?: string
  /** The time of the sender. The receiver may be blocked while it sets up another network. */
  readonly atMs?: number
  readonly id?: number
  readonly result?: unknown
}

export interface View {
  readonly name: string
  readonly isWhole: boolean
  readonly outages: number
  readonly connections: number
  /** The counts of the kinds of work that it has begun. */
  readonly work: { calls?: number; messages?: number; ticks?: number }
  /** Undefined if it wants no lock. */
  readonly holdsLock?: boolean
}

export class Party {
  readonly #name: string
  readonly #child: Running
  readonly #answers = new EventEmitter()
  readonly #closed: Promise<unknown>
  #lastId = 0

  constructor(network: Network, host: Host, role: Role, onLine: (line: Report) => void) {
    this.#name = role.name
    this.#child = network.start(host, [process.execPath, SCRIPT, JSON.stringify(role)], {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    this.#closed = new Promise((resolve) => this.#child.process.once('close', resolve))
    this.#child.process.on('message', (report: Report) => {
      if (report.id === undefined) onLine(report)
      else this.#answers.emit(`${report.id}`, report.result)
    })
  }

  async ready(): Promise<void> {
    await this.#awaitAnswer(0, 'its start')
  }

  ask<Result>(order: 'work' | 'call' | 'upload' | 'view' | 'close', argument?: object): Promise<Result> {
    this.#lastId += 1
    this.#child.process.send({ id: this.#lastId, order, argument })
    return this.#awaitAnswer(this.#lastId, `"${order}"`)
  }

  async stop(): Promise<void> {
    await this.ask('close')
    await this.#child.end()
  }

  async #awaitAnswer<Result>(id: number, what: string): Promise<Result> {
    const answer = once(this.#answers, `${id}`, { signal: AbortSignal.timeout(ANSWER_MS) })
    const words = await Promise.race([answer.catch(() => undefined), this.#closed.then(() => undefined)])
    if (words === undefined) throw new Error(`${this.#name} did not complete ${what}: ${this.#child.err}`)
    return words[0]
  }
}
