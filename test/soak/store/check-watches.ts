/** Checks that a watch gives the present state, and then each revision whole, once and in order (P6). */

import { flawsOf } from './check-values.ts'
import { type Finding, type Item, keysDeleted, keysPut, type Operation } from './history.ts'
import type { Ledger } from './ledger.ts'

/** `floor` is the highest revision that anybody knew when the watch began. */
export function* checkWatch(watch: Operation, ledger: Ledger, floor: number): Generator<Finding> {
  if (watch.request.kind !== 'watch') return
  const { id, items, dueRevision = 0, failure } = watch
  const copy = new Copy(watch.request.prefix, ledger)
  const [first] = items
  if (first !== undefined && first.revision < floor)
    yield { kind: 'stale', text: `watch ${id} began at revision ${first.revision}, after ${floor} was known` }
  const flaws = items.flatMap((item) => copy.take(item))
  if (first?.reset === false) flaws.push('did not begin with the state')
  if (first !== undefined && failure !== undefined) flaws.push(`ended with "${failure.message}"`)
  if (copy.revision < dueRevision) flaws.push(`stayed at revision ${copy.revision}, before ${dueRevision}`)
  for (const text of flaws) yield { kind: 'watch', text: `watch ${id} ${text}` }
}

/** The keys that exist for the reader of a watch. A deletion of any other key is no change. */
class Copy {
  revision = 0
  readonly #keys = new Set<string>()
  readonly #covers: (key: string) => boolean
  readonly #ledger: Ledger

  constructor(prefix: string, ledger: Ledger) {
    this.#covers = (key) => key.startsWith(prefix)
    this.#ledger = ledger
  }

  /** Gives what is wrong with the next item. */
  take(item: Item): string[] {
    const { revision, reset, changes, atMs } = item
    if (revision < this.revision + (reset ? 0 : 1))
      return [`gave revision ${revision} after ${this.revision}`]
    const flaws = reset
      ? [...flawsOf({ covers: this.#covers, entries: changes, revision, atMs }, this.#ledger)]
      : [...this.#flawsOfStep(item)]
    if (reset) this.#keys.clear()
    for (const { key, value } of changes) {
      if (!this.#covers(key)) flaws.push(`gave ${key}, which is outside of its prefix`)
      if (value === undefined) this.#keys.delete(key)
      else this.#keys.add(key)
    }
    this.revision = revision
    return flaws
  }

  *#flawsOfStep({ revision, changes, atMs }: Item): Generator<string> {
    for (const write of this.#ledger.between(this.revision, revision))
      if (this.#changedBy(write).length > 0) yield `skipped ${write.id} before revision ${revision}`
    const writer = this.#ledger.writerAt(revision)
    for (const key of writer === undefined ? [] : this.#changedBy(writer))
      if (!changes.some((change) => change.key === key)) yield `gave revision ${revision} without ${key}`
    for (const { key, value, revision: own } of changes) {
      if (own !== revision) yield `gave ${key} of revision ${own} in revision ${revision}`
      if (value !== undefined) continue
      const isAsked =
        writer === undefined
          ? this.#ledger.mayBeDeleted(key, { after: revision, upTo: revision, byMs: atMs })
          : keysDeleted(writer).includes(key)
      if (!isAsked) yield `gave a deletion of ${key} in revision ${revision} that nobody can have made`
    }
  }

  #changedBy(write: Operation): string[] {
    return [
      ...keysPut(write).filter(this.#covers),
      ...keysDeleted(write).filter((key) => this.#keys.has(key)),
    ]
  }
}
