/**
 * What one subscription has got of the retained values. It gets the values that it lacks from the table, and
 * skips messages that are superseded (T15). So its last value of each topic is the newest.
 */

import { trim } from '../../../base/trim.ts'
import type { Replays } from '../subscribing/subscription.ts'
import { type Entry, isMarker, isNewer, type Version } from './entry.ts'
import type { Table } from './table.ts'

/** As many as a table has values and markers. */
const MAX_SEEN = 200_000

export interface ViewSettings {
  /** It gets superseded messages too, as MQTT demands, and the newest value again after them. */
  readonly getsAll: boolean
  /** Whether it wants a value, by its writer. */
  wants(entry: Entry): boolean
  give(entry: Entry): unknown
}

export class View implements Replays {
  readonly #table: Table
  readonly #settings: ViewSettings
  readonly #seen = new Map<string, Version & { readonly isCleared: boolean }>()
  /** The topics whose value it gets next. */
  readonly #due = new Set<string>()
  /** A set finds its first item ever more slowly after deletions, so one iterator goes through it. */
  #dueTopics: Iterator<string> | undefined
  /** The topics whose value should come as a message. */
  readonly #expected = new Set<string>()

  constructor(table: Table, settings: ViewSettings) {
    this.#table = table
    this.#settings = settings
  }

  get isDue(): boolean {
    return this.#due.size > 0
  }

  changed(topic: string, isLive: boolean): void {
    const topics = isLive ? this.#expected : this.#due
    if (topics.size < MAX_SEEN) topics.add(topic)
  }

  /** Call this when no message waits: what has not come by now will not come. */
  stopExpecting(): void {
    for (const topic of this.#expected) this.#due.add(topic)
    this.#expected.clear()
  }

  close(): void {
    this.#due.clear()
    this.#expected.clear()
  }

  /** Whether the handler gets this message. */
  admit(entry: Entry): boolean {
    const { topic } = entry
    const seen = this.#seen.get(topic)
    const isOlder = seen !== undefined && isNewer(seen, entry)
    if (!isNewer(entry, seen) && !(isOlder && this.#settings.getsAll)) return false
    this.#see(entry)
    const held = this.#table.get(topic)
    if (held !== undefined && isNewer(held, entry)) this.#expected.add(topic)
    else this.#expected.delete(topic)
    return true
  }

  next(): unknown {
    this.#dueTopics ??= this.#due.values()
    const topic = this.#dueTopics.next().value as string
    this.#due.delete(topic)
    if (this.#due.size === 0) this.#dueTopics = undefined
    const entry = this.#table.get(topic)
    const seen = this.#seen.get(topic)
    if (entry === undefined || !isNewer(entry, seen) || !this.#settings.wants(entry)) return undefined
    this.#see(entry)
    // Who never had a value need not hear that it was cleared. The devices of an endpoint may have had one.
    const hadValue = seen === undefined ? this.#settings.getsAll : !seen.isCleared
    return isMarker(entry) && !hadValue ? undefined : this.#settings.give(entry)
  }

  #see(entry: Entry): void {
    const { topic, stamp, from, incarnation } = entry
    this.#seen.set(topic, { stamp, from, incarnation, isCleared: isMarker(entry) })
    if (this.#seen.size > MAX_SEEN) trim(this.#seen, MAX_SEEN, () => {})
  }
}
