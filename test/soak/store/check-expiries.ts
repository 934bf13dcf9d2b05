/**
 * Checks keys with a `ttl`: none goes early, none is read late, and none stays. A lifetime begins between the
 * call of its write and the first news of it, so its end is known as a span, within which all is allowed.
 *
 * It relies on the parties: they never delete such a key or shorten its life, and "keep" has the revision of
 * the version before it as a condition.
 */

import { rangeOf, type State } from './check-values.ts'
import { type Finding, fateOf, keysPut, type Operation, ttlOf } from './history.ts'
import type { Ledger } from './ledger.ts'

/** The prefix of the keys whose deletion the parties wait for. */
export const BRIEF = 'brief/'
/** The store counts whole milliseconds, on two clocks. */
export const EARLY_MS = 2
/** A member that learns of a key from another one may time it so much later. */
export const LATE_MS = 25
/** After a slower write, a member may count the lifetime from when it learns of the key. */
const SLOW_WRITE_MS = 500
const NEVER = Number.POSITIVE_INFINITY

type Span = { readonly fromMs: number; readonly toMs: number }

/** The latest start of a lifetime, for a write that was first confirmed or seen at `knownMs`. */
export function latestStartOf(startMs: number, knownMs: number): number {
  const tookMs = knownMs - startMs
  return tookMs > SLOW_WRITE_MS ? knownMs + tookMs : knownMs
}

export class Expiries {
  readonly #ledger: Ledger
  readonly #stalls: readonly Span[]
  /** For each key that ever had a `ttl`, the writes that may have happened. */
  readonly #writes = new Map<string, Operation[]>()
  /** When each write was first confirmed or seen, by its id. */
  readonly #knownMs = new Map<string | undefined, number>()

  constructor(operations: readonly Operation[], ledger: Ledger, stalls: readonly Span[]) {
    this.#stalls = stalls
    this.#ledger = ledger
    const know = (id: string | undefined, atMs: number) =>
      this.#knownMs.set(id, Math.min(atMs, this.#knownMs.get(id) ?? atMs))
    for (const each of operations) {
      if (fateOf(each) === 'confirmed') know(each.id, each.endMs)
      for (const { value } of each.result?.entries ?? []) know(value?.at(-1), each.endMs)
      for (const { changes, atMs } of each.items) for (const { value } of changes) know(value?.at(-1), atMs)
      for (const key of keysPut(each)) if (ttlOf(each, key) !== undefined) this.#writes.set(key, [])
    }
    for (const each of operations)
      if (fateOf(each) !== 'refused') for (const key of keysPut(each)) this.#writes.get(key)?.push(each)
  }

  /** `floor` is the highest revision that anybody knew when the operation began. */
  *check(operation: Operation, floor: number): Generator<Finding> {
    const { request, result, endMs: atMs } = operation
    if (request.kind === 'watch') yield* this.#checkWatch(operation, request.prefix)
    if (result === undefined) return
    const { entries = [], revision = floor, ok = true } = result
    for (const seen of entries) yield* this.#present(operation, seen.key, seen.revision)
    if (request.kind === 'get' && entries.length === 0)
      yield* this.#absent(operation, request.key, { revision, atMs })
    if (request.kind === 'list')
      yield* this.#checkState(operation, { covers: rangeOf(request, result), entries, revision, atMs })
    // The parties set one condition, so `ok` is its answer.
    for (const [key, base] of Object.entries((request.kind === 'write' && request.if) || {})) {
      if (ok === (base !== null)) yield* this.#present(operation, key, base)
      else if (ok || this.#writes.get(key)?.length === 1)
        yield* this.#absent(operation, key, { revision: floor, atMs })
    }
  }

  *#checkWatch(watch: Operation, prefix: string): Generator<Finding> {
    const { id, items, sweptAtMs = 0 } = watch
    const covers = (key: string) => key.startsWith(prefix)
    const awaited = new Map<string, number>()
    for (const { changes, reset, revision, atMs } of items) {
      if (reset) {
        yield* this.#checkState(watch, { covers, entries: changes, revision, atMs })
        for (const key of awaited.keys()) if (!changes.some((each) => each.key === key)) awaited.delete(key)
      }
      for (const { key, value, expired = false, revision: own } of changes) {
        if (expired !== (value === undefined && this.#writes.has(key)))
          yield { kind: 'watch', text: `watch ${id} gave ${key} of revision ${own} with expired: ${expired}` }
        if (value === undefined) {
          awaited.delete(key)
          yield* this.#absent(watch, key, { revision, atMs })
        } else if (key.startsWith(BRIEF) && atMs < sweptAtMs) awaited.set(key, own)
      }
    }
    for (const [key, revision] of awaited)
      if (this.#endOf(key, this.#ledger.writerAt(revision)).toMs < sweptAtMs)
        yield { kind: 'stays', text: `watch ${id} never lost ${key}` }
  }

  *#checkState(reader: Operation, state: State): Generator<Finding> {
    const keys = new Set(state.entries.map(({ key }) => key))
    for (const key of this.#writes.keys())
      if (state.covers(key) && !keys.has(key)) yield* this.#absent(reader, key, state)
  }

  /** The key was absent by this time, in a store that had at least this revision. */
  *#absent(
    { id, request }: Operation,
    key: string,
    view: Pick<State, 'revision' | 'atMs'>,
  ): Generator<Finding> {
    const version = this.#ledger.versionAt(key, view.revision)
    if (version === undefined || !this.#writes.has(key)) return
    const ms = this.#endOf(key, version.writer).fromMs - view.atMs
    if (ms > EARLY_MS)
      yield { kind: 'early', text: `${request.kind} ${id} missed ${key} ${Math.round(ms)} ms early` }
  }

  /** Without a revision, the reader may have met any version of the key. */
  *#present({ id, request, startMs }: Operation, key: string, revision: number | null): Generator<Finding> {
    const all = this.#writes.get(key)
    if (all === undefined) return
    const writes = revision === null ? all : [this.#ledger.writerAt(revision)]
    const ms = startMs - Math.max(...writes.map((write) => this.#endOf(key, write).toMs))
    if (ms > LATE_MS)
      yield { kind: 'late', text: `${request.kind} ${id} saw ${key} ${Math.round(ms)} ms late` }
  }

  /** The earliest and the latest end of the lifetime that a write gave. */
  #endOf(key: string, write: Operation | undefined): { fromMs: number; toMs: number } {
    const ttl = write && ttlOf(write, key)
    if (write?.request.kind !== 'write' || ttl === undefined) return { fromMs: NEVER, toMs: NEVER }
    if (ttl === 'keep') return this.#endOf(key, this.#ledger.writerAt(write.request.if?.[key] ?? 0))
    const latestMs = latestStartOf(write.startMs, this.#knownMs.get(write.id) ?? NEVER)
    // A serving member that is descheduled while it learns of the key starts its timer afterward.
    const stalls = this.#stalls.filter(
      ({ fromMs }) => fromMs >= write.startMs && fromMs <= latestMs + LATE_MS,
    )
    return { fromMs: write.startMs + ttl, toMs: Math.max(latestMs, ...stalls.map(({ toMs }) => toMs)) + ttl }
  }
}
