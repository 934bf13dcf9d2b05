/**
 * Judges what one subscriber has noted. The publisher numbers its messages from 1, in their bodies, so the
 * judgement does not rest on the numbers of zmqnet.
 */

import type { Gap } from '../../../src/index.ts'

/** A message with the member that published it, or a gap. A subscriber notes both as they arrive. */
export type Entry =
  | { readonly number: number; readonly from: string }
  | Pick<Gap, 'reason' | 'first' | 'last'>

/**
 * One text for each fault, when `total` messages were published. A gap excuses only the messages that are
 * missing at its place, and no more than its numbers name. Nothing excuses the last message: it shows that
 * the subscription still works.
 */
export function faultsOf(entries: readonly Entry[], total: number): string[] {
  const faults: string[] = []
  const arrived = new Set(entries.flatMap((entry) => ('number' in entry ? [entry.number] : [])))
  const seen = new Set<number>()
  const newestFrom = new Map<string, number>()
  let newest = 0
  let excused = 0
  for (const entry of entries) {
    if ('reason' in entry) {
      const { first, last = first } = entry
      excused += first === undefined || last === undefined ? Number.POSITIVE_INFINITY : last - first + 1
      continue
    }
    const { number, from } = entry
    if (!Number.isInteger(number) || number < 1 || number > total) {
      faults.push('never published')
      continue
    }
    if (seen.has(number)) faults.push('twice')
    else if (number < (newestFrom.get(from) ?? 0)) faults.push('out of order')
    seen.add(number)
    newestFrom.set(from, Math.max(number, newestFrom.get(from) ?? 0))
    if (number <= newest) continue
    for (let skipped = newest + 1; skipped < number; skipped += 1) {
      if (arrived.has(skipped)) continue
      if (excused === 0) faults.push('missing without a gap')
      else excused -= 1
    }
    newest = number
    excused = 0
  }
  return arrived.has(total) ? faults : [...faults, 'the last message is missing']
}
