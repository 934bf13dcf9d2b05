/**
 * Checks that the operations on each counter are linearizable. Increments and touches give no revision, so
 * it searches for an order that real time and counter-model.ts allow. A call of unknown outcome may take
 * a place after its beginning: at most one, if a result shows its digit. A refused call takes none.
 */

import { rangeOf } from './check-values.ts'
import { type CounterLedger, digitOf } from './counter-ledger.ts'
import { type Call, type Counter, statesAfter } from './counter-model.ts'
import { type Finding, type Operation, outcomeOf } from './history.ts'

/** A search that takes more steps leaves its counter undecided. */
const MAX_STEPS = 1_000_000

/** The beginning of an order. The two sets have a bit for each confirmed and each unknown call in it. */
interface Prefix {
  readonly done: bigint
  readonly used: bigint
  readonly state: Counter | undefined
}

export function* checkCounters(operations: readonly Operation[], ledger: CounterLedger): Generator<Finding> {
  yield* ledger.findings
  const lists = operations.filter(({ request }) => request.kind === 'list' && request.isFinal)
  for (const key of ledger.keys) {
    const calls: Call[] = ledger
      .operationsOn(key)
      .filter((each) => outcomeOf(each) !== 'refused' && (each.result || each.request.action !== 'get'))
      .map(({ id, request, startMs, endMs, result }) => ({ ...request, id, startMs, endMs, result }))
    calls.push(...lists.flatMap((list) => asGet(list, key)))
    const mistimed = new Search(calls, true).run()
    if (mistimed === undefined) continue
    const misplaced = new Search(calls, false).run()
    const stuck = misplaced ?? mistimed
    if (stuck === 'undecided') yield { kind: 'undecided', text: `${key} has too many orders to search` }
    else {
      const text = `no order of ${key} lets ${stuck.action} ${stuck.id} give ${JSON.stringify(stuck.result)}`
      yield { kind: misplaced === undefined ? 'lifetime' : 'order', text }
    }
  }
}

function asGet({ id, request, startMs, endMs, result }: Operation, key: string): Call[] {
  if (request.kind !== 'list' || result === undefined || !rangeOf(request, result)(key)) return []
  const { count, expiresIn } = result.entries?.find((each) => each.key === key) ?? {}
  return [{ id, action: 'get', startMs, endMs, result: { count, expiresIn } }]
}

/** Tries the orders with fewer unknown calls first, because they leave more of them for later. */
class Search {
  /** In the order of their ends. */
  readonly #confirmed: readonly Call[]
  readonly #unknown: readonly Call[]
  readonly #bits = new Map<Call, bigint>()
  readonly #isTimed: boolean
  /** For each set of confirmed calls and each state, the sets of unknown calls that have led there. */
  readonly #visited = new Map<string, bigint[]>()

  constructor(calls: readonly Call[], isTimed: boolean) {
    this.#confirmed = calls.filter(({ result }) => result).sort((one, other) => one.endMs - other.endMs)
    this.#unknown = calls.filter(({ result }) => !result)
    const isSeen = ({ by }: Call): boolean =>
      by !== undefined && calls.some(({ result }) => digitOf(result?.count ?? 0, by) > 0)
    // An unknown call that is in no result gets no bit, because the sets of such calls are too many to try.
    for (const [index, call] of calls.entries())
      this.#bits.set(call, call.result || isSeen(call) ? 1n << BigInt(index) : 0n)
    this.#isTimed = isTimed
  }

  /** Gives the first call that no order reaches, or undefined when there is a whole order. */
  run(): Call | 'undecided' | undefined {
    let [furthest, steps] = [0, 0]
    for (let level: Prefix[] = [{ done: 0n, used: 0n, state: undefined }]; level.length > 0; ) {
      const next: Prefix[] = []
      for (let prefix = level.pop(); prefix !== undefined; prefix = level.pop()) {
        if (!this.#isNew(prefix)) continue
        steps += 1
        if (steps > MAX_STEPS) return 'undecided'
        const open = this.#without(this.#confirmed, prefix.done)
        const [first] = open
        if (first === undefined) return undefined
        furthest = Math.max(furthest, this.#confirmed.indexOf(first))
        // No call can come next that began after the end of an open one.
        const hasBegun = ({ startMs }: Call): boolean => startMs <= first.endMs
        const read = open.find((call) => hasBegun(call) && this.#onlyReads(prefix, call))
        if (read !== undefined) {
          level.push({ ...prefix, done: prefix.done | this.#bitOf(read) })
          continue
        }
        const unknown = this.#without(this.#unknown, prefix.used).filter(hasBegun)
        for (const call of open.filter(hasBegun).reverse())
          level.push(...this.#confirm(prefix, call, unknown))
        for (const call of unknown) next.push(...this.#assume(prefix, call, first.endMs))
      }
      level = next
    }
    return this.#confirmed[furthest]
  }

  /** A read that fits now loses nothing by coming next, so no other order needs a try. */
  #onlyReads({ state }: Prefix, call: Call): boolean {
    const isRead = call.action === 'get' || call.result?.existed === false
    return isRead && statesAfter(state, call, this.#isTimed).length > 0
  }

  /** An unknown increment of a key that exists can always wait until just before the call that sees it. */
  #confirm(prefix: Prefix, call: Call, unknown: readonly Call[]): Prefix[] {
    let early = prefix
    for (const each of unknown.filter(adds)) {
      const { state, used } = early
      const { by = 0 } = each
      if (state === undefined || digitOf(call.result?.count ?? 0, by) === 0) continue
      const after = statesAfter(state, each, this.#isTimed).find((one) => one?.count === state.count + by)
      if (after !== undefined) early = { ...prefix, used: used | this.#bitOf(each), state: after }
    }
    const done = prefix.done | this.#bitOf(call)
    return statesAfter(early.state, call, this.#isTimed).map((state) => ({ done, used: early.used, state }))
  }

  /** So an unknown increment comes here only when it makes the key. */
  #assume({ done, used, state }: Prefix, call: Call, endMs: number): Prefix[] {
    return statesAfter(state, { ...call, endMs }, this.#isTimed)
      .filter((after) => !adds(call) || after?.count === call.by)
      .map((after) => ({ done, used: used | this.#bitOf(call), state: after }))
  }

  #isNew({ done, used, state }: Prefix): boolean {
    const name = `${done} ${state?.count} ${state?.fromMs} ${state?.toMs}`
    const earlier = this.#visited.get(name) ?? []
    if (earlier.some((each) => (each & used) === each)) return false
    this.#visited.set(name, [...earlier, used])
    return true
  }

  #without(calls: readonly Call[], set: bigint): Call[] {
    return calls.filter((call) => (set & this.#bitOf(call)) === 0n)
  }

  #bitOf(call: Call): bigint {
    return this.#bits.get(call) as bigint
  }
}

function adds({ action }: Call): boolean {
  return action === 'increment' || action === 'update'
}
