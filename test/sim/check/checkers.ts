/**
 * Checks the guarantees of the mesh against a history. Each checker is a pure function that returns one
 * message per violation; an empty list means that the guarantee held.
 *
 * Checkers deliberately treat the nodes as black boxes, and know nothing of how a guarantee is implemented.
 */

import { groupBy } from '../../../src/base/group-by.ts'
import { nothingRemains, staysBounded } from './check-leaks.ts'
import { linksAreFifo } from './check-order.ts'
import { crashed, settleByMs } from './due-times.ts'
import type { Asked, Handled, History, Saw, Settled, Settlement } from './history.ts'

/** Checks one guarantee against a history. Returns one message per violation. */
export type Checker = (history: History) => string[]

/** All checkers, keyed by the guarantee that each one verifies. */
export const CHECKERS: { readonly [promise: string]: Checker } = {
  'every operation settles exactly once and by its deadline': settlesOnceInTime,
  'no handler runs twice for one request': runsOnce,
  'acked and missing are exactly the expected peers': talliesAddUp,
  'outcomes are honest': outcomesAreHonest,
  'on one link messages keep their order, and none is lost in silence': linksAreFifo,
  'no collection grows beyond what is under way': staysBounded,
  'a closed node holds nothing': nothingRemains,
  'after healing all see all others alive': allAlive,
  'after healing no transfer is left': noTransferLeft,
}

/** Runs all checkers on a history. Returns their messages, each prefixed with the violated guarantee. */
export function judge(history: History): string[] {
  return Object.entries(CHECKERS).flatMap(([promise, check]) =>
    check(history).map((violation) => `${promise}: ${violation}`),
  )
}

/**
 * Checks that every operation settles exactly once, by its deadline plus a short grace period, unless its
 * caller crashes first.
 */
export function settlesOnceInTime(history: History): string[] {
  const settled = settledById(history)
  const violations: string[] = []
  for (const asked of askedOf(history)) {
    const ends = settled.get(asked.id) ?? []
    settled.delete(asked.id)
    const dueMs = settleByMs(history, asked)
    const [end, second] = ends
    if (second !== undefined) violations.push(`${nameOf(asked)} settled ${ends.length} times`)
    if (end === undefined) {
      const diedFirst = crashed(history, asked.caller, asked.atMs, dueMs)
      if (!diedFirst && dueMs < history.endMs)
        violations.push(`${nameOf(asked)} did not settle by ${dueMs} ms`)
    } else if (end.atMs > dueMs) {
      violations.push(`${nameOf(asked)} settled at ${end.atMs} ms, later than ${dueMs} ms`)
    }
  }
  for (const id of settled.keys()) violations.push(`${id} settled but was never asked`)
  return violations
}

/**
 * Checks that a handler runs at most once per operation and callee or, if the operation is idempotent, once
 * per incarnation of the callee. Also checks that the handler sees the correct caller.
 */
export function runsOnce(history: History): string[] {
  const asked = new Map(askedOf(history).map((entry) => [entry.id, entry]))
  const runs = new Map<string, Handled>()
  const violations: string[] = []
  for (const run of handledOf(history)) {
    const request = asked.get(run.id)
    if (request === undefined) {
      violations.push(`${run.callee} ran a handler at ${run.atMs} ms for ${run.id}, which nobody asked for`)
      continue
    }
    if (run.caller !== request.caller)
      violations.push(`${nameOf(request)} came to its handler as from ${run.caller}`)
    if (!request.callees.includes(run.callee))
      violations.push(`${nameOf(request)} was handled by ${run.callee}`)
    const key = `${run.id} ${run.callee} ${request.idempotent ? run.incarnation : ''}`
    const first = runs.get(key)
    if (first === undefined) {
      runs.set(key, run)
    } else {
      const where =
        first.incarnation === run.incarnation ? 'in one run of it' : 'before and after its restart'
      violations.push(
        `${nameOf(request)} ran twice at ${run.callee}, ${where}: at ${first.atMs} and at ${run.atMs} ms`,
      )
    }
  }
  return violations
}

/** Checks that a broadcast result lists each expected peer once, as acked or missing, and no other peer. */
export function talliesAddUp(history: History): string[] {
  const violations: string[] = []
  for (const [asked, settlement] of settlementsOf(history)) {
    if (settlement.kind !== 'tally') continue
    const { acked, missing, expected } = settlement
    const names = [...acked, ...missing].map(({ peer }) => peer)
    const what =
      `${nameOf(asked)} with acked [${acked.map(({ peer }) => peer)}] and ` +
      `missing [${missing.map(({ peer }) => peer)}]`
    if (new Set(names).size !== names.length) violations.push(`${what} names a peer twice`)
    if (names.length !== expected) violations.push(`${what} expected ${expected}`)
    for (const name of names)
      if (!asked.callees.includes(name)) violations.push(`${what} names ${name}, who was not asked`)
  }
  return violations
}

/**
 * Checks that reported outcomes are true: a reply or an ack means that the handler ran for this operation,
 * and `not-sent`, `rejected` or "safe to retry" mean that it never ran, not even later.
 */
export function outcomesAreHonest(history: History): string[] {
  const runs = groupBy(handledOf(history), ({ id }) => id)
  const violations: string[] = []
  for (const [asked, settlement] of settlementsOf(history)) {
    const ranAt = (callee: string): boolean =>
      runs.get(asked.id)?.some((run) => run.callee === callee) ?? false
    for (const violation of outcomeViolations(asked, settlement, ranAt, history))
      violations.push(`${nameOf(asked)} ${violation}`)
  }
  return violations
}

/**
 * Checks that each node's last recorded view shows every other member as alive, in its current incarnation. A
 * history without views passes.
 */
export function allAlive(history: History): string[] {
  const violations: string[] = []
  const views = viewsOf(history)
  if (views.size === 0) return []
  for (const name of history.names) if (!views.has(name)) violations.push(`${name} was not up to look`)
  for (const [name, { atMs, peers }] of views) {
    const seen = new Map(peers.map((peer) => [peer.name, peer]))
    for (const other of history.names.filter((member) => member !== name)) {
      const { state = 'unknown', incarnation } = seen.get(other) ?? {}
      const own = views.get(other)?.incarnation
      if (state !== 'alive') violations.push(`${name} sees ${other} as ${state} at ${atMs} ms`)
      else if (own !== undefined && incarnation !== own)
        violations.push(`${name} sees run ${incarnation} of ${other} at ${atMs} ms, and it is run ${own}`)
    }
  }
  return violations
}

/** Checks that each node's last view, recorded long after all operations settled, shows no transfer. */
export function noTransferLeft(history: History): string[] {
  const views = viewsOf(history)
  return [...views.values()].flatMap(({ name, transfers, atMs }) =>
    transfers === 0 ? [] : [`${name} has ${transfers} transfers at ${atMs} ms`],
  )
}

/** Checks that no operation failed, except by a deliberate handler error. Valid only without faults. */
export function allEndWell(history: History): string[] {
  return settlementsOf(history).flatMap(([asked, settlement]) => {
    const isGood =
      settlement.kind === 'tally'
        ? settlement.missing.every(({ reason }) => reason === 'refused')
        : settlement.kind !== 'error' || settlement.code === 'HANDLER_FAILED'
    return isGood ? [] : [`in peace, ${nameOf(asked)} ended as ${describe(settlement)}`]
  })
}

function describe(settlement: Settlement): string {
  if (settlement.kind === 'error') return settlement.code
  return settlement.kind === 'tally'
    ? settlement.missing.map(({ reason }) => reason).join(', ')
    : settlement.kind
}

function outcomeViolations(
  asked: Asked,
  settlement: Settlement,
  ranAt: (callee: string) => boolean,
  history: History,
): string[] {
  const [callee = ''] = asked.callees
  switch (settlement.kind) {
    case 'reply':
      if (settlement.id !== asked.id) return [`got the reply to ${settlement.id}`]
      return settlement.by === callee && ranAt(callee) ? [] : [`got a reply, but ${callee} never ran it`]
    case 'receipt': {
      // An acknowledgement means only that the node received the message. It may crash before the handler
      // runs.
      const died = crashed(history, callee, asked.atMs, history.endMs)
      return ranAt(callee) || died ? [] : [`got a receipt, but ${callee} never ran it`]
    }
    case 'tally':
      return [
        ...settlement.acked.flatMap(({ peer, id }) =>
          id === asked.id ? [] : [`got an ack of ${peer} for ${id}`],
        ),
        ...settlement.acked.flatMap(({ peer }) =>
          ranAt(peer) ? [] : [`got an ack of ${peer}, who never ran it`],
        ),
        ...settlement.missing.flatMap(({ peer, reason }) =>
          reason === 'not-sent' && ranAt(peer) ? [`was told not sent to ${peer}, who ran it`] : [],
        ),
      ]
    case 'error': {
      const { code, outcome, safeToRetry, text } = settlement
      if (code === 'UNKNOWN_ERROR') return [`failed with something other than a ZmqnetError: ${text}`]
      const ran = ranAt(callee)
      const denies = outcome === 'not-sent' || outcome === 'rejected' || (safeToRetry && !asked.idempotent)
      if (ran && denies) {
        return [
          `was told ${code} (${outcome}, ${safeToRetry ? '' : 'not '}safe to retry), but ${callee} ran it`,
        ]
      }
      return outcome === 'handled' && !ran
        ? [`was told that it was handled (${code}), but ${callee} never ran it`]
        : []
    }
  }
}

function askedOf(history: History): Asked[] {
  return history.entries.filter((entry) => entry.kind === 'asked')
}

function handledOf(history: History): Handled[] {
  return history.entries.filter((entry) => entry.kind === 'handled')
}

function settlementsOf(history: History): (readonly [Asked, Settlement])[] {
  const settled = settledById(history)
  return askedOf(history).flatMap((asked) =>
    (settled.get(asked.id) ?? []).map(({ settlement }) => [asked, settlement] as const),
  )
}

function settledById(history: History): Map<string, Settled[]> {
  const settled = history.entries.filter((entry) => entry.kind === 'settled')
  return groupBy(settled, ({ id }) => id)
}

/** Returns the last recorded view of each node. */
function viewsOf(history: History): Map<string, Saw> {
  return new Map(history.entries.flatMap((entry) => (entry.kind === 'saw' ? [[entry.name, entry]] : [])))
}

function nameOf(asked: Asked): string {
  return (
    `${asked.operation} ${asked.id} (${asked.caller} to ${asked.callees.join('+')}, ` +
    `asked at ${asked.atMs} ms)`
  )
}
