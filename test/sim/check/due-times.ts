/**
 * Computes when an operation is due in virtual time, allowing for the skew of the caller's clock and for the
 * time that the caller's process was frozen. All checkers that deal with deadlines use this module.
 */

import type { Asked, History } from './history.ts'

/** How long after its deadline an operation may settle while its caller is running. */
export const SETTLE_GRACE_MS = 20

/**
 * Returns the virtual time by which an operation must have settled: its deadline or, if the caller is frozen
 * then, the end of the freeze, plus the grace period.
 */
export function settleByMs(history: History, asked: Asked): number {
  const { caller: name } = asked
  const dueMs = virtualDueMs(history, asked)
  let latest = dueMs + SETTLE_GRACE_MS
  for (const { fromMs, untilMs } of freezesOf(history, name)) {
    if (fromMs <= latest && untilMs >= dueMs) latest = Math.max(latest, untilMs + SETTLE_GRACE_MS)
  }
  return latest
}

/** Returns the periods in which the process was paused or stalled, sorted by start. */
function freezesOf(history: History, name: string): { readonly fromMs: number; readonly untilMs: number }[] {
  const freezes: { readonly fromMs: number; readonly untilMs: number }[] = []
  let pausedMs: number | undefined
  for (const { name: who, kind, atMs, untilMs = atMs } of history.incidents) {
    if (who !== name) continue
    if (kind === 'stall') freezes.push({ fromMs: atMs, untilMs })
    if (kind === 'pause') pausedMs ??= atMs
    if ((kind === 'resume' || kind === 'crash') && pausedMs !== undefined) {
      freezes.push({ fromMs: pausedMs, untilMs: atMs })
      pausedMs = undefined
    }
  }
  if (pausedMs !== undefined) freezes.push({ fromMs: pausedMs, untilMs: Number.POSITIVE_INFINITY })
  return freezes.toSorted((a, b) => a.fromMs - b.fromMs)
}

/**
 * True if the process crashed in this interval. A graceful stop does not count, because a stopping node must
 * settle all operations first.
 */
export function crashed(history: History, name: string, fromMs: number, untilMs: number): boolean {
  return history.incidents.some(
    (incident) =>
      incident.kind === 'crash' &&
      incident.name === name &&
      incident.atMs >= fromMs &&
      incident.atMs <= untilMs,
  )
}

/**
 * Returns the virtual time at which the deadline passes on the caller's clock. A fast clock is treated as
 * accurate, because users may abort by the true time.
 */
function virtualDueMs(history: History, { caller, atMs, deadlineMs }: Asked): number {
  let rate = 1
  let leftMs = deadlineMs
  let sinceMs = atMs
  for (const incident of history.incidents) {
    if (incident.name !== caller || incident.rate === undefined) continue
    const elapsedMs = Math.max(0, incident.atMs - sinceMs) * Math.min(1, rate)
    if (elapsedMs > leftMs) break
    leftMs -= elapsedMs
    sinceMs = Math.max(sinceMs, incident.atMs)
    rate = incident.rate
  }
  return Math.ceil(sinceMs + leftMs / Math.min(1, rate))
}
