/**
 * Asks an engine from time to time what endangers it, for the card of the member that serves it.
 */

import type { Host } from '../../../node/host.ts'
import type { Engine, Warning } from '../engine.ts'

const ASK_EVERY_MS = 10_000
const ASK_MS = 5000

/** `onChange` gets undefined when the last warning has ended. It is asked no more once `isClosed`. */
export function followWarnings(
  host: Host,
  engine: Engine,
  listener: { isClosed(): boolean; onChange(warnings: readonly Warning[] | undefined): void },
): void {
  if (engine.warnings === undefined) return
  let known = '[]'
  const ask = async (): Promise<void> => {
    if (listener.isClosed()) return
    const warnings = (await engine.warnings?.(ASK_MS)) ?? []
    const text = JSON.stringify(warnings)
    if (text === known || listener.isClosed()) return
    known = text
    listener.onChange(warnings.length === 0 ? undefined : warnings)
  }
  void ask()
  host.every(ASK_EVERY_MS, ask)
}
