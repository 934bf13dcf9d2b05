/**
 * Persists retained values in a store engine. Each version of a value has a separate key, and the transaction
 * that writes it deletes the older ones. Processes that share the folder therefore never overwrite a newer
 * value.
 */

import { createHash } from 'node:crypto'
import { textOfThrown } from '../../../base/wording.ts'
import type { ZmqnetError } from '../../../errors.ts'
import { encodeBody } from '../../../node/facades/wire.ts'
import type { Host } from '../../../node/host.ts'
import type { Engine, Stored, Write } from '../../store/engine.ts'
import { openValue, seal } from '../../store/protocol/values.ts'
import type { RetainedCache } from './cache.ts'
import { type Entry, hashOf } from './entry.ts'
import { Packed, packed, unpacked } from './messages.ts'

const FORMAT = 1
const FORMAT_KEY = 'format'
const VALUES = 'v/'
const ENGINE_TIMEOUT_MS = 30_000
/** Limits of one engine transaction. */
const MAX_WRITES = 100
const MAX_BYTES = 512 * 1024
/** Maximum number of concurrent transactions. */
const MAX_IN_FLIGHT = 16

export class RetainedDiskStore {
  /** Set while values are being loaded from disk. Never rejects. */
  loading: Promise<void> | undefined
  isClosed = false
  /** Why the last load or write has failed. Undefined after a write has succeeded. */
  problem: string | undefined
  readonly #host: Host<'shutdown'>
  readonly #cache: RetainedCache
  readonly #open: () => Engine
  #engine: Engine | undefined
  /** True if all values for the current filters have been loaded. */
  #isLoaded = false
  /** Stored keys by topic. A topic has several only until its next write. */
  readonly #keys = new Map<string, readonly string[]>()
  #dirty = new Set<string>()
  /** Topics of the latest flush that the engine has not confirmed. */
  #committing = new Set<string>()
  /** `#writing` is the flush in flight. `#next` is the queued flush, which will write the dirty topics. */
  #writing: Promise<boolean> | undefined
  #next: Promise<boolean> | undefined

  /** `open` throws when this node has no folder. */
  constructor(host: Host<'shutdown'>, cache: RetainedCache, open: () => Engine) {
    this.#host = host
    this.#cache = cache
    this.#open = open
    cache.table.onChange = (topic) => {
      if (!this.covers(topic)) return
      this.#dirty.add(topic)
      if (this.problem === undefined) void this.saved()
    }
  }

  covers(topic: string): boolean {
    return this.#engine !== undefined && this.#cache.interestsIn(topic).some(({ persists }) => persists)
  }

  /** Must be called before a filter with `persists` is added. Throws if there is no folder. */
  addFilter(): void {
    this.#engine ??= this.#open()
    this.#isLoaded = false
    this.#load()
  }

  /** Retries a failed load or write. Called every second. */
  refresh(): void {
    if (this.#engine === undefined || this.isClosed || this.problem === undefined) return
    if (!this.#isLoaded) this.#load()
    else void this.saved()
  }

  /** Flushes, and resolves with true if all changes so far are on disk. */
  saved(): Promise<boolean> {
    if (this.#dirty.size === 0 && this.#isLoaded) return this.#writing ?? Promise.resolve(true)
    this.#next ??= (async () => {
      await this.#writing
      await this.loading
      this.#next = undefined
      const writing = this.#write().finally(() => {
        if (this.#writing === writing) this.#writing = undefined
      })
      this.#writing = writing
      return writing
    })()
    return this.#next
  }

  /** Number of changed topics that are not confirmed to be on disk. */
  get unsavedCount(): number {
    return new Set([...this.#dirty, ...this.#committing]).size
  }

  /** Starts the final flush. Returns undefined if no engine is open. */
  finish(): Promise<unknown> | undefined {
    this.isClosed = true
    return this.#engine && this.saved()
  }

  close(): Promise<void> | undefined {
    this.isClosed = true
    return this.#engine?.close(this.#host.closeSignal)
  }

  #load(): void {
    this.loading ??= (async () => {
      // Defer, so that filters added in the same turn share one scan.
      await undefined
      try {
        do {
          this.#isLoaded = true
          await this.#read(this.#engine as Engine)
        } while (!this.#isLoaded)
        for (const entry of this.#cache.table.all())
          if (this.covers(entry.topic) && !this.#isSaved(entry)) this.#dirty.add(entry.topic)
        void this.saved()
      } catch (error) {
        this.#isLoaded = false
        this.#reportFailure('cannot be read', error)
      }
      this.loading = undefined
    })()
  }

  async #read(engine: Engine): Promise<void> {
    const [format] = (await engine.read({ from: FORMAT_KEY, limit: 1 }, ENGINE_TIMEOUT_MS)).entries
    if (format === undefined)
      await engine.commit(
        { conditions: [], writes: [{ key: FORMAT_KEY, value: Uint8Array.of(FORMAT) }] },
        ENGINE_TIMEOUT_MS,
      )
    else if (format.value[0] !== FORMAT)
      throw new Error(`they have format ${format.value[0]}; upgrade zmqnet`)
    let damaged = 0
    for (let from = VALUES, more = true; more; ) {
      const page = await engine.read({ from, prefix: VALUES, limit: 2000 }, ENGINE_TIMEOUT_MS)
      damaged += page.entries.filter((stored) => !this.#restore(stored)).length
      from = `${page.entries.at(-1)?.key}\0`
      more = page.more
    }
    const text = `${damaged} retained values on disk are damaged, and are left out`
    if (damaged > 0) this.#host.reportLoss({ kind: 'retained:problem', text }, 'publish them again')
  }

  /** Returns false for a damaged record. */
  #restore({ key, value }: Stored): boolean {
    const { now, wallNow } = this.#host
    let savedAt: unknown
    let fields: unknown
    try {
      ;[savedAt, fields] = openValue('read it', key, value)
    } catch {
      return false
    }
    const record = Packed.decode(fields)
    if (record === undefined || typeof savedAt !== 'number') return false
    const { topic } = record
    const entry = unpacked(record, now - Math.max(0, wallNow - savedAt))
    // Leave the record untouched if this node does not persist the topic or has no capacity for it.
    if (!this.covers(topic) || !this.#cache.learn(entry, 'holder')) return true
    this.#keys.set(topic, [...new Set(this.#keys.get(topic)).add(key)])
    if (this.#isSaved(this.#cache.table.get(topic))) this.#dirty.delete(topic)
    else this.#dirty.add(topic)
    return true
  }

  #isSaved(entry: Entry | undefined): boolean {
    const keys = entry && this.#keys.get(entry.topic)
    return entry !== undefined && keys?.length === 1 && keys[0]?.endsWith(versionOf(entry)) === true
  }

  async #write(): Promise<boolean> {
    if (!this.#isLoaded) return false
    const topics = this.#dirty
    this.#dirty = new Set()
    this.#committing = topics
    const transactions = this.#transactions(topics)
    const commitLoop = async (): Promise<void> => {
      for (const { writes, keys } of transactions) {
        await this.#engine?.commit({ conditions: [], writes }, ENGINE_TIMEOUT_MS)
        for (const [topic, key] of keys) {
          topics.delete(topic)
          if (key === undefined) this.#keys.delete(topic)
          else this.#keys.set(topic, [key])
        }
      }
    }
    // Commit concurrently, because the engine syncs to disk once for all waiting transactions.
    const loops = Array.from({ length: Math.min(MAX_IN_FLIGHT, Math.ceil(topics.size / 50)) }, commitLoop)
    const failure = (await Promise.allSettled(loops)).find((end) => end.status === 'rejected')
    if (failure === undefined) {
      this.problem = undefined
      return true
    }
    for (const topic of topics) this.#dirty.add(topic)
    this.#reportFailure('cannot be written', failure.reason)
    return false
  }

  *#transactions(
    topics: ReadonlySet<string>,
  ): Generator<{ writes: Write[]; keys: Map<string, string | undefined> }> {
    let next = { writes: [] as Write[], keys: new Map<string, string | undefined>() }
    let bytes = 0
    for (const topic of topics) {
      const entry = this.#cache.table.get(topic)
      const write = entry && this.#writeOf(entry)
      const older = (this.#keys.get(topic) ?? [])
        .filter((key) => key !== write?.key)
        .slice(0, MAX_WRITES / 10)
      next.writes.push(...(write === undefined ? [] : [write]), ...older.map((key) => ({ key })))
      next.keys.set(topic, write?.key)
      bytes += write?.value?.length ?? 0
      if (next.writes.length < MAX_WRITES - 1 && bytes < MAX_BYTES) continue
      yield next
      next = { writes: [], keys: new Map() }
      bytes = 0
    }
    if (next.writes.length > 0) yield next
  }

  #writeOf(entry: Entry): Write {
    const { now, wallNow } = this.#host
    const topicHash = createHash('sha256').update(entry.topic).digest('hex').slice(0, 32)
    const key = VALUES + topicHash + versionOf(entry)
    return { key, value: seal(key, encodeBody([wallNow, Packed.encode(packed(entry, now))])) }
  }

  #reportFailure(what: string, error: unknown): void {
    // Closing the engine also fails the requests that were only slow.
    if (this.isClosed && (error as ZmqnetError).code === 'STORE_UNAVAILABLE') return
    const isQuiet = this.problem !== undefined || this.isClosed
    const text = `retained values ${what}: ${textOfThrown(error)}`
    this.problem = text
    if (!isQuiet)
      this.#host.reportLoss({ kind: 'retained:problem', text }, 'they are only in memory meanwhile')
  }
}

function versionOf(entry: Entry): string {
  return `/${hashOf(entry).toString(16)}`
}
