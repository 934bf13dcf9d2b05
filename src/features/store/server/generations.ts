/**
 * Compares the generations of a store (P11). It is pure: it sees only records that were read.
 */

import type { Identity } from './meta.ts'

/** Whether `found` goes on with the history of `known`. This member is writing `own`, perhaps after a cut. */
export function continues(known: Identity, found: Identity, own: string | undefined): boolean {
  if (found.generation === own && found.revision > known.head) return true
  const span = found.id === known.id ? spanOf(found, known.generation) : undefined
  return span !== undefined && known.head < span.next
}

export function lineageOf({ generation, ancestors = [] }: Identity): string[] {
  return [...ancestors.map((ancestor) => ancestor.generation), generation]
}

/** Where a generation has ended in this history: not before `head`, and before `next`. */
export function spanOf(identity: Identity, generation: string): { head: number; next: number } | undefined {
  const { ancestors = [], revision } = identity
  if (generation === identity.generation)
    return { head: Number.POSITIVE_INFINITY, next: Number.POSITIVE_INFINITY }
  const index = ancestors.findIndex((ancestor) => ancestor.generation === generation)
  const ancestor = ancestors[index]
  return ancestor && { head: ancestor.head, next: ancestors[index + 1]?.from ?? revision }
}
