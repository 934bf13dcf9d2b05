/**
 * Reports a bridge's outages and losses with a remedy. Rate-limited: each cause once per outage, and each
 * kind of loss once a minute, with the number of suppressed cases.
 */

import type { BasicHost } from '../../../node/host.ts'

const QUIET_MS = 60_000

export interface BridgeProblem {
  /** Deduplication key, from a small fixed set. */
  readonly kind: string
  /** What happened, then a semicolon and the remedy. */
  readonly text: string
}

export class BridgeReporter {
  readonly #host: BasicHost
  readonly #url: string
  readonly #causes = new Set<string>()
  readonly #losses = new Map<string, { quietUntil: number; unreported: number }>()
  #isConnected = false

  constructor(host: BasicHost, url: string) {
    this.#host = host
    this.#url = url
  }

  connected(): void {
    this.#isConnected = true
    this.#causes.clear()
    this.#host.report({ kind: 'mqtt:bridge', url: this.#url, connected: true, text: 'connected' })
  }

  /** `problem` is undefined for a planned disconnect. */
  disconnected(problem?: BridgeProblem): void {
    this.#isConnected = false
    if (problem === undefined || this.#causes.has(problem.kind)) return
    this.#causes.add(problem.kind)
    this.#emit(problem)
  }

  lost({ kind, text }: BridgeProblem): void {
    const { now } = this.#host
    const last = this.#losses.get(kind)
    if (last !== undefined && now < last.quietUntil) {
      last.unreported += 1
      return
    }
    this.#losses.set(kind, { quietUntil: now + QUIET_MS, unreported: 0 })
    const more = last?.unreported ? ` (${last.unreported} more since the last report)` : ''
    this.#emit({ kind, text: `${text}${more}` })
  }

  /** `text` includes the remedy, because listeners and logs get only the event. */
  #emit({ kind, text }: BridgeProblem): void {
    const event = { kind: 'mqtt:bridge', url: this.#url, connected: this.#isConnected, text } as const
    this.#host.reportLoss(event, `the event "mqtt:bridge" tells of each further case (${kind})`)
  }
}
