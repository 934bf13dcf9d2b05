/**
 * The planned end of a node, in one order for all features.
 */

import { closedError } from './operations.ts'
import type { NodeParts } from './parts.ts'

/** The features have this long when the node closes. Meanwhile, it still accepts new work. */
const MAX_END_MS = 1000

/** What one feature does when its node closes. */
export interface ClosingPart {
  /** It takes no new work. */
  stop?(): void
  /** It sends what others still need. This may take about `ms`. */
  deliver?(ms: number): Promise<void> | undefined
  /** The node says goodbye. */
  end?(): Promise<void> | void
}

export class Closing {
  hasBegun = false
  readonly #node: NodeParts
  readonly #parts: ClosingPart[] = []

  constructor(node: NodeParts) {
    this.#node = node
  }

  add(part: ClosingPart): void {
    this.#parts.push(part)
  }

  async run(drainMs: number): Promise<void> {
    const { settings, driver, reporter, operations } = this.#node
    const dueAt = driver.now + drainMs
    this.hasBegun = true
    for (const part of this.#parts) part.stop?.()
    const deliveries = this.#parts.flatMap((part) => part.deliver?.(Math.min(drainMs / 2, MAX_END_MS)) ?? [])
    if (deliveries.length > 0) await Promise.all(deliveries)
    operations.refuse((action) => closedError(action, settings.name))
    const ends = this.#parts.map((part) => part.end?.())
    const [cutOff] = await Promise.all([driver.shutDown(dueAt - driver.now), ...ends])
    if (cutOff > 0) reporter.warn(`Handlers that still ran after ${drainMs} ms and were cut off: ${cutOff}`)
  }
}
