/**
 * What the real processes of a proof have seen, in one file. Each entry is appended with one system call
 * before its process goes on, so SIGKILL loses none.
 */

import { appendFileSync, closeSync, fstatSync, openSync, readSync } from 'node:fs'

export interface Entry {
  /** `added`: confirmed. `start` and `end`: of a handler. `done`: read back with the right result. */
  readonly kind: 'added' | 'start' | 'end' | 'done' | 'wrong' | 'awaited' | 'shared poll'
  readonly id: string
  readonly at: number
  /** The runner that made the call. */
  readonly from?: string
  readonly text?: string
}

export const LONG_JOB = 'long'

/** One clock for all processes of this machine. */
export const nowMs = (): number => Number(process.hrtime.bigint() / 1000n) / 1000

export function append(path: string, entry: Omit<Entry, 'at'>): void {
  appendFileSync(path, `${JSON.stringify({ ...entry, at: nowMs() })}\n`)
}

export class Ledger {
  readonly path: string
  readonly #entries: Record<Entry['kind'], Entry[]> = {
    added: [],
    start: [],
    end: [],
    done: [],
    wrong: [],
    awaited: [],
    'shared poll': [],
  }
  #readBytes = 0

  constructor(path: string) {
    this.path = path
    appendFileSync(path, '')
  }

  /** It reads only what is new, because the proxies of etcd share the event loop of its caller. */
  read(): Record<Entry['kind'], readonly Entry[]> {
    const file = openSync(this.path, 'r')
    const bytes = Buffer.alloc(fstatSync(file).size - this.#readBytes)
    readSync(file, bytes, 0, bytes.length, this.#readBytes)
    closeSync(file)
    const endBytes = bytes.lastIndexOf('\n') + 1
    for (const line of bytes.toString('utf8', 0, endBytes).split('\n').slice(0, -1)) {
      const entry: Entry = JSON.parse(line)
      this.#entries[entry.kind].push(entry)
    }
    this.#readBytes += endBytes
    return this.#entries
  }
}
