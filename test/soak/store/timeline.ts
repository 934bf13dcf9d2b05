/** Joins revisions with real time: how far the store had got at a moment, at least and at most. */

import { fateOf, type Operation } from './history.ts'
import { countWhile, type Ledger } from './ledger.ts'

export interface Mark {
  readonly atMs: number
  readonly value: number
}

/** Gives the highest value of the marks before a moment, or 0. */
export function highestBefore(marks: readonly Mark[]): (atMs: number) => number {
  const sorted = marks.toSorted((one, other) => one.atMs - other.atMs)
  const highest: number[] = []
  for (const { value } of sorted) highest.push(Math.max(value, highest.at(-1) ?? value))
  return (atMs) => highest[countWhile(sorted, (mark) => mark.atMs < atMs) - 1] ?? 0
}

/** Gives the highest revision that anybody had been told of before a moment. */
export function floorOf(operations: Iterable<Operation>): (atMs: number) => number {
  const marks: Mark[] = []
  for (const { endMs, result, items } of operations) {
    const value = result?.revision ?? result?.entries?.[0]?.revision
    if (value !== undefined) marks.push({ atMs: endMs, value })
    for (const { atMs, revision } of items) marks.push({ atMs, value: revision })
  }
  return highestBefore(marks)
}

/** Gives a revision that the store had not passed at a moment, as operations show that began later. */
export function ceilingOf(operations: Iterable<Operation>, ledger: Ledger): (atMs: number) => number {
  const marks: Mark[] = []
  for (const operation of operations) {
    const written = ledger.revisionOf(operation)
    const read = fateOf(operation) === undefined ? operation.result?.revision : undefined
    const revision = written === undefined ? read : written - 1
    // The lowest after a moment is the highest before it, when time and revisions run backwards.
    if (revision !== undefined)
      marks.push({ atMs: -operation.startMs, value: Number.MAX_SAFE_INTEGER - revision })
  }
  const mirrored = highestBefore(marks)
  return (atMs) => Number.MAX_SAFE_INTEGER - mirrored(-atMs)
}
