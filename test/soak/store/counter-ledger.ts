/**
 * What the values of counters prove: which writes have happened, how often, and at which revision.
 *
 * Each write to a counter puts or adds a power of three of its own. So a value in base 3 has one digit for
 * each write, which says whether it has happened never, once or twice.
 */

import { type CounterOperation, type Finding, isCounting, type Operation, outcomeOf } from './history.ts'

export const BASE = 3

export function digitOf(count: number, by: number): number {
  return Math.floor(count / by) % BASE
}

export class CounterLedger {
  readonly #findings = new Map<string, Finding>()
  readonly #operations = new Map<string, CounterOperation[]>()
  readonly #revisions = new Map<Operation, number>()

  constructor(operations: readonly Operation[]) {
    const counting = operations.filter(isCounting)
    for (const each of counting)
      this.#operations.set(each.request.key, [...this.operationsOn(each.request.key), each])
    for (const { id, request, result } of counting) this.#see(request.key, result?.count, id)
    for (const each of operations) {
      for (const { key, count } of each.result?.entries ?? []) this.#see(key, count, each.id)
      this.#follow(each)
    }
  }

  get findings(): Iterable<Finding> {
    return this.#findings.values()
  }

  get keys(): Iterable<string> {
    return this.#operations.keys()
  }

  operationsOn(key: string): readonly CounterOperation[] {
    return this.#operations.get(key) ?? []
  }

  /** Undefined unless a watch has seen this write happen. */
  revisionOf(write: Operation): number | undefined {
    return this.#revisions.get(write)
  }

  /** The other writes that a watch has seen in the same commit. */
  batchedWith(write: Operation): Operation[] {
    const revision = this.revisionOf(write)
    if (revision === undefined || !isCounting(write)) return []
    return this.operationsOn(write.request.key).filter(
      (other) => other !== write && this.revisionOf(other) === revision,
    )
  }

  /** A reset leaves out an overdue key, which a commit may still change. So only the first sight counts. */
  #follow({ id, items }: Operation): void {
    const before = new Map<string, readonly Operation[]>()
    const seen = new Set<Operation>()
    for (const { counters = [], reset, revision } of items) {
      if (reset) for (const each of [before, seen]) each.clear()
      for (const { key, count } of counters) {
        const writes = this.#see(key, count, id)
        for (const write of writes.filter((each) => !before.get(key)?.includes(each))) {
          if (seen.has(write)) this.#report('twice', write.id, `${id} saw it again in revision ${revision}`)
          seen.add(write)
          if (!reset) this.#revisions.set(write, Math.min(revision, this.revisionOf(write) ?? revision))
        }
        before.set(key, writes)
      }
    }
  }

  /** Gives the writes that are in a value. */
  #see(key: string, count: number | undefined, witness: string): Operation[] {
    if (count === undefined) return []
    const writes: Operation[] = []
    let rest = count
    for (const write of this.operationsOn(key)) {
      const { by } = write.request
      if (by === undefined || digitOf(count, by) === 0) continue
      if (digitOf(count, by) > 1) this.#report('twice', write.id, `${witness} saw it twice in ${key}`)
      if (outcomeOf(write) === 'refused')
        this.#report('denied', write.id, `${witness} saw it in ${key}, after ${write.failure?.message}`)
      rest -= by * digitOf(count, by)
      writes.push(write)
    }
    if (rest !== 0) this.#report('invented', key, `${witness} saw ${count}, which is no sum of its writes`)
    return writes
  }

  /** Many see the same wrong value, and one finding is enough. */
  #report(kind: Finding['kind'], subject: string, text: string): void {
    const name = `${kind} ${subject}`
    if (!this.#findings.has(name)) this.#findings.set(name, { kind, text: `${subject}: ${text}` })
  }
}
