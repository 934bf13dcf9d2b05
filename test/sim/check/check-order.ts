/**
 * Checks message order: one-way messages that one incarnation sends on one link are handled in the order in
 * which they were sent, and if one is lost, its sender is notified.
 *
 * A large body may be overtaken while its chunks arrive. A link change or a reordering network also breaks
 * the order through no error of a node, so pairs of messages that these could have affected are skipped.
 * Requests are not checked, because retries do not preserve order.
 */

import { groupBy } from '../../../src/base/group-by.ts'
import type { Asked, Handled, History } from './history.ts'

interface Delivery {
  readonly asked: Asked
  /** The position of the handler's start in the history. */
  readonly index: number
  readonly run: Handled
}

/** Checks that one-way messages are handled in order on each link, and that none is lost unreported. */
export function linksAreFifo(history: History): string[] {
  const violations: string[] = []
  const receipts = new Set<string>()
  for (const entry of history.entries) {
    if (entry.kind === 'settled' && entry.settlement.kind === 'receipt') receipts.add(entry.id)
  }
  for (const [link, sends] of sendsByLink(history)) {
    const delivered = firstDeliveries(history, sends)
    let latest: Delivery | undefined
    let previous: Delivery | undefined
    const gap: Asked[] = []
    for (const asked of sends) {
      const current = delivered.get(asked.id)
      if (current === undefined) {
        gap.push(asked)
        continue
      }
      // One incarnation handled the messages on both sides of the gap, so no crash explains the gap.
      if (previous !== undefined && previous.run.incarnation === current.run.incarnation) {
        for (const { id } of gap) {
          if (receipts.has(id))
            violations.push(`${link}: ${id} has a receipt and was never taken; ${asked.id} was`)
        }
      }
      gap.length = 0
      previous = current
      if (latest !== undefined && latest.index > current.index && isComparable(history, latest, current)) {
        violations.push(
          `${link}: ${current.asked.id} was taken at ${current.run.atMs} ms, before ` +
            `${latest.asked.id}, which was sent first`,
        )
      }
      if (asked.isLarge !== true && (latest === undefined || current.index > latest.index)) latest = current
    }
  }
  return violations
}

/** Groups all one-way messages by sender and receiver, in the order in which they were sent. */
function sendsByLink(history: History): Map<string, Asked[]> {
  const asked = history.entries.filter((entry) => entry.kind === 'asked')
  const sends = asked.filter(({ operation }) => operation === 'send')
  return groupBy(sends, ({ caller, callees }) => `${caller} to ${callees[0]}`)
}

/** Returns the first handler run of each message, by id. */
function firstDeliveries(history: History, sends: readonly Asked[]): Map<string, Delivery> {
  const asked = new Map(sends.map((send) => [send.id, send]))
  const delivered = new Map<string, Delivery>()
  for (const [index, run] of history.entries.entries()) {
    const request = run.kind === 'handled' ? asked.get(run.id) : undefined
    if (run.kind !== 'handled' || request === undefined || delivered.has(run.id)) continue
    delivered.set(run.id, { asked: request, index, run })
  }
  return delivered
}

/** True if no restart, link change or network reordering can explain why `early` overtook `late`. */
function isComparable(history: History, late: Delivery, early: Delivery): boolean {
  const { caller } = late.asked
  const fromMs = late.asked.atMs
  const untilMs = late.run.atMs
  if (early.run.incarnation !== late.run.incarnation) return false
  if (history.disorders?.some((time) => time.fromMs <= untilMs && time.untilMs >= fromMs)) return false
  const isBetween = (atMs: number): boolean => atMs >= fromMs && atMs <= untilMs
  const restarted = history.incidents.some(({ name, atMs }) => name === caller && isBetween(atMs))
  return (
    !restarted &&
    !history.entries.some(
      (entry) =>
        entry.kind === 'link' &&
        entry.name === caller &&
        entry.peer === late.run.callee &&
        isBetween(entry.atMs),
    )
  )
}
