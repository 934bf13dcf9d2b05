/**
 * What the processes of a proof record, and what the checker reads. All times are of one monotonic clock. A
 * beginning is recorded before the call and an end after it, so a pause in between only widens the operation.
 *
 * Each value is a list of ids of operations, and its last id is its writer: a put writes [id], and an update
 * appends its id. So whoever sees a value knows which writes have happened. Only the keys under COUNTERS
 * hold numbers, which counter-ledger.ts reads in a like way.
 */

import type { Outcome } from '../../../src/errors.ts'

export const COUNTERS = 'count/'

/** A put, a delete or a transaction. `lock` is the id of the operation that acquired the lock. */
export interface WriteRequest {
  readonly kind: 'write'
  readonly put: readonly string[]
  readonly delete?: readonly string[]
  readonly if?: Readonly<Record<string, number | null>>
  readonly lock?: string | undefined
  /** Of the first key in `put`. */
  readonly ttl?: number | 'keep' | undefined
}

/** An operation on a key under COUNTERS. An update adds `by`, and keeps the lifetime. A put writes `by`. */
export interface CounterRequest {
  readonly kind: 'counter'
  readonly action: 'increment' | 'touch' | 'update' | 'put' | 'delete' | 'get'
  readonly key: string
  readonly by?: number | undefined
  readonly ttl?: number | undefined
  readonly lock?: string | undefined
}

export type Request =
  | WriteRequest
  | CounterRequest
  | { readonly kind: 'update'; readonly key: string; readonly lock?: string | undefined }
  | { readonly kind: 'get'; readonly key: string }
  /** A final list is read after all processes were killed. */
  | { readonly kind: 'list'; readonly prefix: string; readonly after?: string; readonly isFinal?: boolean }
  | { readonly kind: 'watch'; readonly prefix: string }
  /** It ends when the lock is acquired. */
  | { readonly kind: 'lock'; readonly name: string }

/** What somebody saw of a counter. Without `count`, it was absent. */
export interface Counted {
  readonly count?: number | undefined
  readonly expiresIn?: number | undefined
}

/** A key as somebody saw it. A deletion in a watch has no value. */
export interface Seen extends Counted {
  readonly key: string
  readonly value?: readonly string[] | undefined
  readonly revision: number
  readonly expired?: boolean | undefined
}

export interface Result extends Counted {
  /** False when a condition did not hold. */
  readonly ok?: boolean
  readonly revision?: number
  readonly entries?: readonly Seen[]
  readonly more?: boolean
  readonly token?: number
  /** The answer of a touch. */
  readonly existed?: boolean
}

export interface Failure {
  readonly code: string
  readonly outcome: Outcome
  readonly message: string
}

/** What a watch gave. */
export interface Item {
  readonly atMs: number
  readonly revision: number
  readonly reset: boolean
  readonly changes: readonly Seen[]
  /** The changes of counters, which `changes` leaves out. */
  readonly counters?: readonly Seen[]
}

export interface Fault {
  readonly name: string
  readonly victim: string
  readonly fromMs: number
  readonly toMs: number
  /** Whether the victim cannot reach the store meanwhile. */
  readonly silences: boolean
}

export type Entry =
  | { type: 'begin'; id: string; atMs: number; party: string; request: Request }
  | { type: 'end'; id: string; atMs: number; result?: Result; failure?: Failure }
  | ({ type: 'item'; id: string } & Item)
  /** `lock.held` was true after this time. */
  | { type: 'held'; id: string; atMs: number }
  /** The watch has had all the time that it needs to reach this revision. */
  | { type: 'due'; id: string; revision: number }
  /** The watch has had all the time that it needs to lose the keys that were overdue in it at this time. */
  | { type: 'swept'; id: string; atMs: number }
  | ({ type: 'fault' } & Fault)
  /** A real process has measured that the system did not let it run. */
  | { type: 'stall'; fromMs: number; toMs: number }
  /** A node has sent a batch to a serving member, or has got no answer to it. */
  | { type: 'batch'; name: 'gets' | 'puts' | 'puts without an answer' }

/** All entries with one id. Without a result and a failure, its process was killed before the end. */
export interface Operation {
  readonly id: string
  readonly party: string
  readonly request: Request
  readonly startMs: number
  endMs: number
  result?: Result | undefined
  failure?: Failure | undefined
  readonly items: Item[]
  heldAtMs?: number
  dueRevision?: number
  sweptAtMs?: number
}

export type CounterOperation = Operation & { readonly request: CounterRequest }

/** A broken promise. */
export interface Finding {
  readonly kind:
    | 'lost'
    | 'stale'
    | 'fence'
    | 'token'
    | 'watch'
    | 'denied'
    | 'twice'
    | 'invented'
    | 'error'
    | 'early'
    | 'late'
    | 'stays'
    | 'order'
    | 'lifetime'
    | 'undecided'
  readonly text: string
}

/** The entries of one process must be in their order. */
export function operationsOf(history: readonly Entry[]): Map<string, Operation> {
  const operations = new Map<string, Operation>()
  for (const entry of history) {
    if (entry.type === 'fault' || entry.type === 'batch' || entry.type === 'stall') continue
    if (entry.type === 'begin') {
      const { id, party, request, atMs } = entry
      operations.set(id, { id, party, request, startMs: atMs, endMs: Number.POSITIVE_INFINITY, items: [] })
      continue
    }
    const operation = operations.get(entry.id)
    if (operation === undefined) throw new Error(`The history has no beginning of ${entry.id}`)
    if (entry.type === 'item') operation.items.push(entry)
    else if (entry.type === 'held') operation.heldAtMs = entry.atMs
    else if (entry.type === 'due') operation.dueRevision = entry.revision
    else if (entry.type === 'swept') operation.sweptAtMs = entry.atMs
    else Object.assign(operation, { endMs: entry.atMs, result: entry.result, failure: entry.failure })
  }
  return operations
}

export function isCounting(operation: Operation): operation is CounterOperation {
  return operation.request.kind === 'counter'
}

type Fate = 'confirmed' | 'refused' | 'unknown'

/** The outcome of a write that has a revision of its own. Undefined for other operations. */
export function fateOf(operation: Operation): Fate | undefined {
  const { kind } = operation.request
  return kind === 'write' || kind === 'update' ? outcomeOf(operation) : undefined
}

/** What the caller was told. */
export function outcomeOf({ result, failure }: Operation): Fate {
  if (result !== undefined) return result.ok === false ? 'refused' : 'confirmed'
  return failure === undefined || failure.outcome === 'unknown' ? 'unknown' : 'refused'
}

export function keysPut({ request }: Operation): readonly string[] {
  if (request.kind === 'update') return [request.key]
  return request.kind === 'write' ? request.put : []
}

export function keysDeleted({ request }: Operation): readonly string[] {
  return request.kind === 'write' ? (request.delete ?? []) : []
}

export function ttlOf({ request }: Operation, key: string): WriteRequest['ttl'] {
  return request.kind === 'write' && request.put[0] === key ? request.ttl : undefined
}

/** The clock that all processes of a machine share, and that nobody can set. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}
