/**
 * What one counter does when its operations come one after the other. The end of a lifetime is known only as
 * a span, within which a call may find the key or miss it, as in check-expiries.ts.
 */

import { EARLY_MS, LATE_MS, latestStartOf } from './check-expiries.ts'
import type { CounterRequest, Result } from './history.ts'

const NEVER = Number.POSITIVE_INFINITY

/** A key that exists, with the earliest and the latest end of its lifetime. */
export interface Counter {
  readonly count: number
  readonly fromMs: number
  readonly toMs: number
}

export interface Call extends Pick<CounterRequest, 'action' | 'by' | 'ttl'> {
  readonly id: string
  readonly startMs: number
  readonly endMs: number
  /** Undefined when the outcome is unknown. */
  readonly result: Result | undefined
}

/**
 * The states in which a call with this result may leave the key. Without `isTimed`, a key with a lifetime
 * may end at any time.
 */
export function statesAfter(
  state: Counter | undefined,
  call: Call,
  isTimed: boolean,
): (Counter | undefined)[] {
  const { action, by = 0, result } = call
  const found = state && (!isTimed || call.startMs - state.toMs <= LATE_MS) ? [state] : []
  const mayMiss =
    state === undefined || (isTimed ? state.fromMs - call.endMs <= EARLY_MS : state.toMs < NEVER)
  switch (action) {
    case 'put':
      return [written(by, call)]
    case 'delete':
      return [undefined]
    case 'get':
      if (result?.count === undefined) return mayMiss ? [state] : []
      return found.filter((each) => each.count === result.count && (!isTimed || hasTimeLeft(each, call)))
    case 'touch':
      if (result?.existed === false) return mayMiss ? [state] : []
      return found.map(({ count }) => written(count, call))
    case 'increment':
    case 'update':
      return [
        ...found.map((each) => ({ ...each, count: each.count + by })),
        ...(mayMiss ? [written(by, call)] : []),
      ].filter(({ count }) => count === (result?.count ?? count))
  }
}

/** A write of unknown outcome may begin its lifetime at any later time. */
function written(count: number, { ttl, startMs, endMs, result }: Call): Counter {
  if (ttl === undefined) return { count, fromMs: NEVER, toMs: NEVER }
  return {
    count,
    fromMs: startMs + ttl,
    toMs: (result === undefined ? Number.MAX_VALUE : latestStartOf(startMs, endMs)) + ttl,
  }
}

/** Whether `expiresIn` of a read fits the lifetime. */
function hasTimeLeft({ fromMs, toMs }: Counter, { startMs, endMs, result }: Call): boolean {
  const leftMs = result?.expiresIn ?? NEVER
  return endMs + leftMs >= fromMs - EARLY_MS && startMs + leftMs <= toMs + LATE_MS
}
