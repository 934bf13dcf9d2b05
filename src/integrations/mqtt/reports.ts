/**
 * Keeps an endpoint's counters, and reports refusals and dropped messages as node events.
 */

import { clip } from '../../base/text.ts'
import type { BasicHost } from '../../node/host.ts'

/** Ids and topics come from devices, so they are truncated to keep the log readable. */
const MAX_LOGGED_LENGTH = 100

interface DeviceIdentity {
  readonly id: string
  readonly address: string
}

export function quoted(text: string): string {
  return JSON.stringify(text.length > MAX_LOGGED_LENGTH ? `${clip(text, MAX_LOGGED_LENGTH)}...` : text)
}

export class EndpointReporter {
  readonly counts = { received: 0, sent: 0, refused: 0, dropped: 0, gaps: 0 }
  readonly #host: BasicHost

  constructor(host: BasicHost) {
    this.#host = host
  }

  /** `isLoss` is true if the device believes that its message was accepted. */
  refused({ id, address }: DeviceIdentity, text: string, isLoss = false): void {
    this.counts.refused += 1
    const event = { kind: 'mqtt:refused', device: clip(id, MAX_LOGGED_LENGTH), address, text } as const
    if (isLoss)
      this.#host.reportLoss(event, 'give the node a log, or listen to "mqtt:refused", to see each one')
    else this.#host.report(event)
  }

  replaced({ id, address }: DeviceIdentity, node: string): void {
    this.#host.report({ kind: 'mqtt:replaced', device: clip(id, MAX_LOGGED_LENGTH), address, node })
  }

  /** Reports a gap as a loss, because the node emits no process warning for a gap with an `onGap` handler. */
  gap(why: string): void {
    this.counts.gaps += 1
    const event = {
      kind: 'mqtt:dropped',
      device: '',
      count: 0,
      text: `${why}, and MQTT cannot tell that`,
    } as const
    this.#host.reportLoss(event, 'see "topic:gap" in docs/reference/topics.md')
  }

  excused(text: string): void {
    this.#host.reportLoss({ kind: 'retained:problem', text }, 'see the log of that node')
  }

  dropped(id: string, count: number, text: string): void {
    this.counts.dropped += count
    const event = { kind: 'mqtt:dropped', device: clip(id, MAX_LOGGED_LENGTH), count, text } as const
    if (count === 0) this.#host.report(event)
    else this.#host.reportLoss(event, 'give the node a log, or listen to "mqtt:dropped", to see each loss')
  }
}
