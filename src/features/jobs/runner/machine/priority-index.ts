/**
 * The priority indexes of one verb (W25). A job with a priority waits in `now` or `later` like any other, and
 * an index entry points to it. Each round loads the due jobs with the highest priorities.
 */

import type { StoredValue, StoreEntry } from '../../../store/api.ts'
import { extrasOf, indexKey, MAX_PRIORITY, Pointer, ROOT } from '../../records.ts'
import { DueCursor } from './due-cursor.ts'
import type { Page, Read } from './round.ts'
import { jobIn } from './transitions.ts'

/** Extra entries to load per round after finding stale ones, which a 0.6 runner left in the store. */
const STALE_SWEEP_SIZE = 256

interface Index {
  readonly priority: number
  readonly cursor: DueCursor
}

interface Loaded {
  readonly key: string
  /** The job that the index entry points to. Undefined if the entry is stale. */
  placed?: StoreEntry
}

export class PriorityIndex {
  /** Maximum number of jobs this round can claim without skipping an index entry that is not loaded. */
  claimLimit = Number.POSITIVE_INFINITY
  readonly #verb: string
  /** Sorted by descending priority. An index is opened only once `notify` receives one of its keys. */
  readonly #indexes: Index[] = []
  #loaded: Loaded[] = []
  #hadStale = false

  constructor(verb: string) {
    this.#verb = verb
  }

  /** Called when `key` was written, or will be before the next read. Ignores keys outside the indexes. */
  notify(key: string): void {
    const priority = key[ROOT.length] === 'p' ? Number.parseInt(key.slice(ROOT.length + 1), 10) : 0
    if (!(priority > 0 && priority <= MAX_PRIORITY)) return
    if (!this.#indexes.some((index) => index.priority === priority)) {
      this.#indexes.push({ priority, cursor: new DueCursor(`p${priority}`, this.#verb) })
      this.#indexes.sort((one, other) => other.priority - one.priority)
    }
    for (const { cursor } of this.#indexes) cursor.notify(key)
  }

  reads(wallNow: number, wanted: number): Read[] {
    if (this.#indexes.length === 0) return []
    this.#loaded = []
    this.claimLimit = wanted
    return this.#readFrom(
      [...this.#indexes],
      wallNow,
      wanted > 0 && this.#hadStale ? wanted + STALE_SWEEP_SIZE : wanted,
    )
  }

  /** Removes the loaded entries that point to no waiting job, and returns their keys. */
  takeStale(): string[] {
    const stale = this.#loaded.filter(({ placed }) => placed === undefined).map(({ key }) => key)
    if (this.#loaded.length > 0) this.#hadStale = stale.length > 0
    this.#loaded = this.#loaded.filter(({ placed }) => placed !== undefined)
    for (const key of stale) for (const { cursor } of this.#indexes) cursor.remove(key)
    return stale
  }

  /** The loaded job with the highest priority. */
  get first(): StoreEntry | undefined {
    return this.#loaded[0]?.placed
  }

  /** Evicts the job at `jobKey` from the cache. With `reread`, its index entry is read again. */
  remove(jobKey: string, reread = false): void {
    if (this.#indexes.length === 0) return
    const index = this.#loaded.findIndex(({ placed }) => placed?.key === jobKey)
    if (index >= 0) this.#loaded.splice(index, 1)
    for (const { priority, cursor } of this.#indexes)
      cursor[reread ? 'drop' : 'remove'](indexKey(priority, jobKey))
  }

  /** Reads a lower priority only after the higher ones have run out of due entries. */
  #readFrom(indexes: readonly Index[], wallNow: number, wanted: number): Read[] {
    const [index, ...lower] = indexes
    if (index === undefined || wanted <= 0) return []
    const [page] = index.cursor.reads(wallNow, wanted)
    if (page !== undefined && 'prefix' in page) {
      const take = (read: Page): Read[] => [...page.take(read), ...this.#readFrom(indexes, wallNow, wanted)]
      return [{ ...page, take }]
    }
    const head = index.cursor.head(wallNow, wanted)
    const loads = head.flatMap((entry) => this.#load(index.priority, entry))
    return [...loads, ...this.#readFrom(lower, wallNow, wanted - head.length)]
  }

  #load(priority: number, entry: StoreEntry): Read[] {
    const loaded: Loaded = { key: entry.key }
    this.#loaded.push(loaded)
    const key = Pointer.decode(entry.value)?.key ?? ''
    const isWaitingKey = key.startsWith(`${ROOT}now/`) || key.startsWith(`${ROOT}later/`)
    const take = (stored: StoredValue | undefined): Read[] => {
      const job = stored && jobIn({ key, ...stored })
      if (stored && job && extrasOf(job).priority === priority) loaded.placed = { key, ...stored }
      return []
    }
    return isWaitingKey && indexKey(priority, key) === entry.key ? [{ key, take }] : []
  }
}
