/**
 * Leak checkers. A running node must not hold more than the workload has in flight, and a closed node must
 * hold nothing. This detects a leak long before it exhausts memory, without inspecting a node's internals.
 */

import { AWAITS_TIMEOUT_MS } from '../../../src/node/member/deadlock-check.ts'
import type { Remains } from '../../../src/sim/incident-log.ts'
import { settleByMs } from './due-times.ts'
import type { Asked, History } from './history.ts'

/**
 * Maximum `pending` count of a node, per peer: 65,536 requests, 32,768 one-way messages in flight and 65,536
 * queued, and 16,384 running handlers each for requests and one-way messages (docs/reference/limits.md).
 */
export const MAX_PENDING_PER_PEER = 65_536 + 32_768 + 65_536 + 2 * 16_384

/**
 * Checks that a node's `pending` count never exceeds the work that is in flight according to the history:
 * - Unsettled operations count once, plus once per callee. A settled broadcast counts until its deadline,
 *   because it is still sent to peers that may return.
 * - Running handlers and queued incoming calls count once each. The history does not show when a call
 *   arrives, so a call counts as queued from its start until its handler runs or its deadline passes.
 * - An operation whose callee was shutting down may leave one deadlock-check query pending.
 */
export function staysBounded(history: History): string[] {
  const violations: string[] = []
  const inFlight = new InFlightOperations()
  const limit = MAX_PENDING_PER_PEER * Math.max(1, history.names.length - 1)
  let nextIncident = 0
  const operations = new Map<string, Asked>()
  const calls = new Map<string, Call>()
  const wait = ({ id, callees, dueMs }: Call, callee: string): void => {
    if (!callees.has(callee)) return
    inFlight.add(callee, waitKey(id, callee), 1)
    inFlight.endAfter(waitKey(id, callee), dueMs)
  }
  const settle = (id: string, atMs: number): void => {
    const asked = operations.get(id)
    if (asked?.operation === 'broadcast') inFlight.endAfter(id, settleByMs(history, asked))
    else if (asked !== undefined && overlapsShutdown(history, asked, atMs)) {
      inFlight.add(asked.caller, id, 1)
      inFlight.endAfter(id, settleByMs(history, { ...asked, atMs, deadlineMs: AWAITS_TIMEOUT_MS }))
    } else inFlight.end(id)
  }
  for (const entry of history.entries) {
    for (; nextIncident < history.incidents.length; nextIncident += 1) {
      const incident = history.incidents[nextIncident]
      if (incident === undefined || incident.atMs >= entry.atMs) break
      if (incident.kind !== 'crash' && incident.kind !== 'stop') continue
      inFlight.forget(incident.name)
      // The calls may be retried on the node's next incarnation.
      for (const call of calls.values()) if (call.dueMs >= incident.atMs) wait(call, incident.name)
    }
    if (entry.kind === 'asked') {
      inFlight.add(entry.caller, entry.id, entry.callees.length + 1)
      // Use the full deadline: a planned abort has no effect once the operation has settled.
      const { deadlineMs, wholeMs = deadlineMs } = entry
      const whole = { ...entry, deadlineMs: wholeMs }
      operations.set(entry.id, whole)
      const call = { id: entry.id, callees: new Set(entry.callees), dueMs: settleByMs(history, whole) }
      calls.set(entry.id, call)
      for (const callee of call.callees) wait(call, callee)
    } else if (entry.kind === 'settled') settle(entry.id, entry.atMs)
    else if (entry.kind === 'handled') {
      inFlight.end(waitKey(entry.id, entry.callee))
      inFlight.add(entry.callee, runKey(entry), 1)
    } else if (entry.kind === 'finished') inFlight.end(runKey(entry))
    else if (entry.kind === 'counted') {
      const { name, pending, atMs } = entry
      inFlight.endDue(atMs)
      const seen = inFlight.of(name)
      if (pending > seen) {
        violations.push(`${name} holds ${pending} at ${atMs} ms, while ${seen} are under way`)
      } else if (pending > limit) {
        violations.push(`${name} holds ${pending} at ${atMs} ms, more than ${limit}`)
      }
    }
  }
  return violations
}

/**
 * Checks that a closed node has no alarm, no open socket and nothing pending. User handlers are exempt if
 * they outlasted the drain time, measured on the node's clock, which may have jumped.
 */
export function nothingRemains(history: History): string[] {
  return (history.remains ?? []).flatMap((remains) => {
    const { name, atMs, pending, hasAlarm, sockets } = remains
    const held = pending > 0 ? Math.max(0, pending - runningAt(history, remains)) : 0
    const what = [
      ...(held > 0 ? [`${held} pending`] : []),
      ...(hasAlarm ? ['an alarm'] : []),
      ...(sockets > 0 ? ['open sockets'] : []),
    ]
    return what.length === 0 ? [] : [`${name} closed at ${atMs} ms and left ${what.join(', ')}`]
  })
}

/** True if a callee was shutting down between the operation's start and `untilMs` (E5). */
function overlapsShutdown({ incidents }: History, { callees, atMs }: Asked, untilMs: number): boolean {
  const stopping = new Set<string>()
  for (const incident of incidents) {
    if (incident.atMs > untilMs || !callees.includes(incident.name)) continue
    if (incident.kind === 'stop') stopping.add(incident.name)
    else if (incident.kind === 'up' && incident.atMs < atMs) stopping.delete(incident.name)
  }
  return stopping.size > 0
}

/** Returns how many handlers of an incarnation were still running when it closed. */
function runningAt({ entries }: History, { name, incarnation, atMs }: Remains): number {
  const running = new Set<string>()
  for (const entry of entries) {
    if (entry.atMs > atMs) break
    if (entry.kind !== 'handled' && entry.kind !== 'finished') continue
    if (entry.callee !== name || entry.incarnation !== incarnation) continue
    if (entry.kind === 'handled') running.add(entry.id)
    // A handler that finished in the same millisecond may have finished after the close.
    else if (entry.atMs < atMs) running.delete(entry.id)
  }
  return running.size
}

function runKey({ id, callee, incarnation }: { id: string; callee: string; incarnation: number }): string {
  return `${id} at ${callee} ${incarnation}`
}

function waitKey(id: string, callee: string): string {
  return `${id} before its turn at ${callee}`
}

/** An operation that may still arrive at its callees until `dueMs`. */
interface Call {
  readonly id: string
  readonly callees: ReadonlySet<string>
  readonly dueMs: number
}

/** The weighted count of in-flight work, per node. */
class InFlightOperations {
  readonly #items = new Map<string, { readonly name: string; readonly weight: number }>()
  readonly #due = new Map<string, number>()
  readonly #sums = new Map<string, number>()

  add(name: string, id: string, weight: number): void {
    this.end(id)
    this.#items.set(id, { name, weight })
    this.#sums.set(name, this.of(name) + weight)
  }

  end(id: string): void {
    const item = this.#items.get(id)
    if (item === undefined) return
    this.#items.delete(id)
    this.#sums.set(item.name, this.of(item.name) - item.weight)
  }

  /** Marks the item to be removed by `endDue` once `dueMs` has passed. */
  endAfter(id: string, dueMs: number): void {
    this.#due.set(id, dueMs)
  }

  endDue(nowMs: number): void {
    for (const [id, dueMs] of this.#due) {
      if (dueMs >= nowMs) continue
      this.#due.delete(id)
      this.end(id)
    }
  }

  of(name: string): number {
    return this.#sums.get(name) ?? 0
  }

  /** Removes all items of a node that has crashed or stopped. */
  forget(name: string): void {
    for (const [id, item] of this.#items) if (item.name === name) this.end(id)
  }
}
