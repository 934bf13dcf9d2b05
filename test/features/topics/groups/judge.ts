/**
 * Judges the promise of a group from outside of its nodes: by what was published, what the handlers did, the
 * gaps that they were told, and when the faults were. Times are virtual milliseconds.
 */

import type { GroupGap } from '../../../../src/index.ts'

export interface Sent {
  readonly from: string
  readonly incarnation: number
  readonly topic: string
  readonly seq: number
  readonly at: number
}

/** `endedAt` stays Infinity when its process has died. */
export interface Run {
  readonly value: number
  readonly startedAt: number
  endedAt: number
}

export interface Chronicle {
  /** By the value of the message. */
  readonly sent: Map<number, Sent>
  readonly runs: Run[]
  readonly gaps: (GroupGap & { readonly at: number })[]
  readonly faults: { readonly from: number; to: number }[]
  readonly isOrdered: boolean
}

/** Links are back, and the leaders have met, within this time after the end of a fault. */
const AFTERMATH_MS = 5000

export function isSettled({ sent, runs, gaps }: Chronicle): boolean {
  const ended = new Set(runs.filter(({ endedAt }) => Number.isFinite(endedAt)).map(({ value }) => value))
  return [...sent].every(([value, one]) => ended.has(value) || gaps.some((gap) => covers(gap, one)))
}

function covers(gap: Chronicle['gaps'][number], { from, incarnation, topic, seq, at }: Sent): boolean {
  if (gap.reason === 'group-lost') return gap.at >= at
  const isOwn = gap.from === from && gap.incarnation === incarnation && (gap.topic ?? topic) === topic
  return isOwn && seq >= (gap.first ?? seq) && seq <= (gap.last ?? seq)
}

export function judge(chronicle: Chronicle): string[] {
  const { sent, runs, gaps, faults, isOrdered } = chronicle
  const hadFault = (from: number, to: number) =>
    faults.some((fault) => fault.from <= to && fault.to + AFTERMATH_MS >= from)
  const found: string[] = []
  const first = new Map<number, Run>()
  const ended = new Set<number>()
  const lastOfKey = new Map<string, Run>()
  const lastOfStream = new Map<string, Sent>()
  for (const run of runs) {
    const { value, startedAt, endedAt } = run
    const one = sent.get(value)
    if (one === undefined) continue
    const stream = `${one.from} ${one.incarnation} ${one.topic}`
    const [earlier, before, previous] = [first.get(value), lastOfKey.get(one.topic), lastOfStream.get(stream)]
    if (earlier && !hadFault(earlier.startedAt, startedAt)) found.push(`${value} ran twice at ${startedAt}`)
    if (isOrdered && before && before.endedAt > startedAt && !hadFault(before.startedAt, startedAt))
      found.push(`${value} ran beside ${before.value} at ${startedAt}`)
    if (isOrdered && previous && previous.seq > one.seq && !hadFault(one.at, startedAt))
      found.push(`${value} ran out of order at ${startedAt}`)
    if (!earlier) first.set(value, run)
    if (Number.isFinite(endedAt)) ended.add(value)
    lastOfKey.set(one.topic, run)
    lastOfStream.set(stream, one)
  }
  for (const [value, one] of sent)
    if (!ended.has(value) && !gaps.some((gap) => covers(gap, one)))
      found.push(`${value} of ${one.from} at ${one.at} is lost without a gap`)
  for (const { reason, at } of gaps)
    if (!hadFault(0, at)) found.push(`the gap ${reason} at ${at} had no fault`)
  return found
}
