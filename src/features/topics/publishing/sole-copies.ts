/**
 * Measures the messages that only this publisher has, although a subscriber must not miss them: a group with
 * workers, or any reader of a message with `whenSlow: 'wait'` (T26). Evicting one would cause a gap.
 */

import { MAX_KEPT_BYTES, type MemoryBudget } from '../history/memory-budget.ts'
import { Lacking } from '../protocol/verbs.ts'
import type { FilterState } from './subscriber-node.ts'

const MIB = 1024 * 1024
/** A filter without sole copies may exceed this by a message, which the usual budget then holds. */
const MAX_BYTES = MAX_KEPT_BYTES
/** Above this, the subscribers are asked often what they have, so that they rarely seem to be full. */
const ASK_BYTES = MAX_KEPT_BYTES / 4
/** The publisher measures again after this many bytes, and counts them all as sole copies until then. */
const MEASURE_BYTES = MIB

export class SoleCopies {
  /** Returns the name of a group with a worker, if `node` has this filter for one of its replicas. */
  groupAt = (_node: string, _filter: string): string | undefined => undefined
  readonly #active: ReadonlySet<FilterState>
  readonly #memory: MemoryBudget
  readonly #ask: () => void
  #measuredBytes = 0
  #addedBytes = 0

  /** `ask` polls the subscribers of the `active` filters soon. */
  constructor(active: ReadonlySet<FilterState>, memory: MemoryBudget, ask: () => void) {
    this.#memory = memory
    this.#active = active
    this.#ask = ask
  }

  add(sizeBytes: number): void {
    this.#addedBytes += sizeBytes
    if (this.#addedBytes >= MEASURE_BYTES) this.measure()
  }

  hasRoomFor(sizeBytes: number): boolean {
    return this.#measuredBytes + this.#addedBytes + sizeBytes <= MAX_BYTES
  }

  /** Returns the bits of `Lacking` that count for this filter. */
  maskOf({ node, filter }: FilterState): number {
    if (!node.isAlive || node.isHopeless) return 0
    return Lacking.reader | (this.groupAt(node.name, filter) === undefined ? 0 : Lacking.group)
  }

  /** Updates each filter's `soleBytes`. The nodes that share a filter lack the same messages, or fewer. */
  measure(): void {
    const byFilter = new Map<string, number>()
    for (const state of this.#active) {
      const mask = this.maskOf(state)
      const lacked = state.backlog.parts.filter(({ lacking }) => (lacking & mask) !== 0)
      state.soleBytes = lacked.reduce((sum, { bytes }) => sum + bytes, 0)
      if (state.soleBytes > (byFilter.get(state.filter) ?? 0)) byFilter.set(state.filter, state.soleBytes)
    }
    const total = [...byFilter.values()].reduce((sum, bytes) => sum + bytes, 0)
    if (total > ASK_BYTES && total !== this.#measuredBytes) this.#ask()
    this.#memory.extraBytes = Math.min(total, MAX_BYTES)
    this.#measuredBytes = total
    this.#addedBytes = 0
  }
}
