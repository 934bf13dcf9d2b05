/**
 * What a history proves about the writes: which have happened, and at which revision. Revisions put them into
 * one order, so the checker need not search for one.
 *
 * A write with an unknown outcome may commit at any time after its beginning, or never. It is entered only
 * when somebody has seen it, and from then on it counts like a confirmed one. A deletion leaves no value to
 * be seen, so an unknown one excuses the absence of its key from its beginning on. So does a `ttl`, whose
 * time check-expiries.ts judges.
 */

import { type Finding, fateOf, keysDeleted, keysPut, type Operation, type Seen, ttlOf } from './history.ts'

/** A write to one key that has certainly happened. */
export interface Version {
  readonly revision: number
  readonly writer: Operation
  readonly isDeletion: boolean
}

export class Ledger {
  /** What is wrong with the writes themselves. */
  readonly findings: Finding[] = []
  readonly #operations: ReadonlyMap<string, Operation>
  readonly #revisions = new Map<Operation, number>()
  readonly #writers = new Map<number, Operation>()
  readonly #versions = new Map<string, Version[]>()
  /** When the first deletion of each key began that may have happened unseen. */
  readonly #doubtsMs = new Map<string, number>()
  readonly #reported = new Set<string>()
  /** The revisions that have a known writer, in their order. */
  readonly #order: readonly number[]

  constructor(operations: ReadonlyMap<string, Operation>) {
    this.#operations = operations
    for (const operation of operations.values())
      if (fateOf(operation) === 'confirmed') this.#enter(operation, operation.result?.revision ?? 0)
    for (const { id, result, items } of operations.values()) {
      for (const seen of result?.entries ?? []) this.#see(seen, id)
      for (const { changes } of items) for (const seen of changes) this.#see(seen, id)
    }
    this.#order = [...this.#writers.keys()].sort((one, other) => one - other)
    for (const revision of this.#order) this.#addVersions(revision)
    for (const operation of operations.values()) {
      if (fateOf(operation) !== 'unknown' || this.#revisions.has(operation)) continue
      // Its key may have been overdue before anybody looked, so that only the expiry shows.
      const mortal = keysPut(operation).filter((key) => ttlOf(operation, key) !== undefined)
      for (const key of [...keysDeleted(operation), ...mortal])
        this.#doubtsMs.set(key, Math.min(operation.startMs, this.#doubtsMs.get(key) ?? operation.startMs))
    }
  }

  get keys(): Iterable<string> {
    return this.#versions.keys()
  }

  revisionOf(write: Operation | undefined): number | undefined {
    return write && this.#revisions.get(write)
  }

  writerAt(revision: number): Operation | undefined {
    return this.#writers.get(revision)
  }

  /** The known writes after one revision and before another. */
  between(after: number, before: number): Operation[] {
    const from = countWhile(this.#order, (revision) => revision <= after)
    const to = countWhile(this.#order, (revision) => revision < before)
    return this.#order.slice(from, to).map((revision) => this.#writers.get(revision) as Operation)
  }

  /** The last known version of a key up to this revision. */
  versionAt(key: string, revision: number): Version | undefined {
    const versions = this.#versions.get(key) ?? []
    return versions[countWhile(versions, (version) => version.revision <= revision) - 1]
  }

  /** Whether a deletion that began by `byMs` may have happened after one revision and up to another. */
  mayBeDeleted(key: string, span: { after: number; upTo: number; byMs: number }): boolean {
    if ((this.#doubtsMs.get(key) ?? Number.NaN) <= span.byMs) return true
    const versions = this.#versions.get(key) ?? []
    if (versions.some(({ writer }) => ttlOf(writer, key) !== undefined)) return true
    return versions
      .slice(countWhile(versions, ({ revision }) => revision <= span.after))
      .some(
        ({ isDeletion, revision, writer }) =>
          isDeletion && revision <= span.upTo && writer.startMs <= span.byMs,
      )
  }

  #see({ key, value, revision }: Seen, witness: string): void {
    for (const [index, id] of value?.entries() ?? []) {
      const write = this.#operations.get(id)
      if (write === undefined || !keysPut(write).includes(key)) {
        this.#report('invented', id, `${witness} saw it in ${key}, where it never wrote`)
        continue
      }
      if (fateOf(write) === 'refused')
        this.#report('denied', id, `${witness} saw it, after ${write.failure?.message ?? '"ok: false"'}`)
      if (value?.indexOf(id) !== index) this.#report('twice', id, `${witness} saw it twice in ${key}`)
      if (index + 1 === value?.length) this.#enter(write, revision)
    }
  }

  #enter(write: Operation, revision: number): void {
    const known = this.#revisions.get(write) ?? revision
    const rival = this.#writers.get(revision) ?? write
    if (known !== revision) this.#report('twice', write.id, `it has the revisions ${known} and ${revision}`)
    else if (rival !== write) this.#report('lost', write.id, `${rival.id} has its revision ${revision}, too`)
    else {
      this.#revisions.set(write, revision)
      this.#writers.set(revision, write)
    }
  }

  #addVersions(revision: number): void {
    const writer = this.#writers.get(revision) as Operation
    const deleted = keysDeleted(writer)
    for (const key of [...keysPut(writer), ...deleted]) {
      const versions = this.#versions.get(key) ?? []
      versions.push({ revision, writer, isDeletion: deleted.includes(key) })
      this.#versions.set(key, versions)
    }
  }

  /** Many see the same wrong value, and one finding is enough. */
  #report(kind: Finding['kind'], id: string, text: string): void {
    if (this.#reported.has(`${kind} ${id}`)) return
    this.#reported.add(`${kind} ${id}`)
    this.findings.push({ kind, text: `write ${id}: ${text}` })
  }
}

/** The length of the first part of a sorted list, in which `holds` is true. */
export function countWhile<T>(sorted: readonly T[], holds: (item: T) => boolean): number {
  let [low, high] = [0, sorted.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (holds(sorted[middle] as T)) low = middle + 1
    else high = middle
  }
  return low
}
