/**
 * Checks that tokens rise, and that a lock protects nothing once it has a later holder (P4, P5). It takes
 * tokens as opaque numbers, as programs do.
 */

import type { CounterLedger } from './counter-ledger.ts'
import type { Finding, Operation } from './history.ts'
import type { Ledger } from './ledger.ts'
import { ceilingOf, highestBefore } from './timeline.ts'

interface Hold {
  readonly operation: Operation
  readonly token: number
}

export function* checkLocks(
  operations: ReadonlyMap<string, Operation>,
  ledger: Ledger,
  counters: CounterLedger,
): Generator<Finding> {
  /** For each hold, the time by which a later one had begun. */
  const succeededMs = new Map<string, number>()
  for (const holds of holdsByName(operations.values())) {
    yield* checkTokens(holds)
    let earliestMs = Number.POSITIVE_INFINITY
    for (const { operation } of holds.toReversed()) {
      succeededMs.set(operation.id, earliestMs)
      if ((operation.heldAtMs ?? 0) > earliestMs)
        yield { kind: 'fence', text: `lock ${operation.id} said "held" after a higher token was given` }
      earliestMs = Math.min(earliestMs, operation.endMs)
    }
  }
  const ceiling = ceilingOf(operations.values(), ledger)
  for (const write of operations.values()) {
    const lock = 'lock' in write.request ? write.request.lock : undefined
    const revision = ledger.revisionOf(write) ?? counters.revisionOf(write)
    if (lock === undefined || revision === undefined) continue
    if (revision > ceiling(succeededMs.get(lock) ?? Number.POSITIVE_INFINITY))
      yield { kind: 'fence', text: `write ${write.id} got revision ${revision} after lock ${lock} was lost` }
  }
}

/** A frozen holder may learn of its lock after its successor, so only the time of asking tells the order. */
function* checkTokens(holds: readonly Hold[]): Generator<Finding> {
  const highest = highestBefore(
    holds.map(({ operation, token }) => ({ atMs: operation.endMs, value: token })),
  )
  for (const [index, { operation, token }] of holds.entries()) {
    const earlier = holds[index - 1]?.token === token ? token : highest(operation.startMs)
    if (token <= earlier)
      yield { kind: 'token', text: `lock ${operation.id} got token ${token} after ${earlier}` }
  }
}

/** The holds of each name, in the order of their tokens. */
function holdsByName(operations: Iterable<Operation>): Hold[][] {
  const byName = new Map<string, Hold[]>()
  for (const operation of operations) {
    const { request, result } = operation
    if (request.kind !== 'lock' || result?.token === undefined) continue
    const holds = byName.get(request.name) ?? []
    holds.push({ operation, token: result.token })
    byName.set(request.name, holds)
  }
  return [...byName.values()].map((holds) => holds.sort((one, other) => one.token - other.token))
}
