/** A simulated engine that can be put back to a backup. Like that of etcd, its `follow` goes on in silence. */

import { ZmqnetError } from '../../../src/errors.ts'
import type { Engine, EngineSource, Transaction } from '../../../src/features/store/engine.ts'
import { MemoryStore } from '../../../src/sim/store.ts'

const AT_ONCE = { after: (_ms, task) => task(), turn: (task) => task(), isCutOff: () => false }
const empty = (): Engine => new MemoryStore().sourceFor(AT_ONCE).connect('')

export class Restorable {
  isFull = false
  #engine = empty()
  #log: Transaction[] = []
  #backup: Transaction[] = []
  #replaced = new AbortController()

  readonly source: EngineSource = {
    kind: 'memory',
    location: 'the simulation',
    connect: () => ({
      read: (range, ms) => this.#engine.read(range, ms),
      commit: (transaction) => this.commit(transaction),
      follow: (after, signal) => this.#follow(after, signal),
      close: async () => {},
    }),
  }

  async commit(transaction: Transaction): ReturnType<Engine['commit']> {
    if (this.isFull)
      throw new ZmqnetError({ code: 'STORE_FAILED', outcome: 'rejected', message: 'it is full' })
    this.#log.push(transaction)
    return await this.#engine.commit(transaction, 1000)
  }

  backUp(): void {
    this.#backup = [...this.#log]
  }

  /** `unseen` are so many writes that happen before any member looks. */
  async restore(unseen = 0): Promise<void> {
    const write = { conditions: [], writes: [{ key: 'k/unseen' }] }
    const log = [...this.#backup, ...Array.from({ length: unseen }, () => write)]
    const engine = empty()
    for (const transaction of log) await engine.commit(transaction, 1000)
    this.#engine = engine
    this.#log = log
    this.#replaced.abort()
    this.#replaced = new AbortController()
  }

  async *#follow(start: number, signal: AbortSignal): ReturnType<Engine['follow']> {
    for (let after = start; !signal.aborted; ) {
      const stop = AbortSignal.any([signal, this.#replaced.signal])
      for await (const item of this.#engine.follow(after, stop)) {
        yield item
        if (item === 'gone') return
        after = item.at(-1).revision
      }
    }
  }
}
