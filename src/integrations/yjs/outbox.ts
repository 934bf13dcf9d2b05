/**
 * Delivers the final updates of destroyed providers to one member. A send window keeps any number of
 * documents within the per-peer limits. Failed calls are retried, which is safe because Yjs ignores
 * duplicates.
 */

import { Fifo } from '../../base/fifo.ts'
import type { ZmqnetError } from '../../errors.ts'
import type { Host } from '../../node/host.ts'

/** A delivery starts only while fewer bytes than this are in flight. */
const WINDOW_BYTES = 2 * 1024 * 1024
/** Minimum size charged per delivery, so that the window also limits their number. */
const MIN_BYTES = 8 * 1024
/** Queue limit of a running node. A closing node is exempt, because it adds only its open documents. */
const MAX_WAITING = 65_536
/** Deliveries are abandoned when all calls have failed for this long. A closing node uses its drain. */
const RETRY_WINDOW_MS = 60_000
const RETRY_DELAY_MS = 100

const REMEDIES = {
  overflow: 'await confirmed() before destroy()',
  unsendable: 'keep documents below "maxBody", with the same types at all nodes',
  unreachable: 'check that node and the network',
} as const

type Reason = keyof typeof REMEDIES

export interface Delivery {
  readonly sizeBytes: number
  send(): Promise<unknown>
}

export class FinalUpdateOutbox {
  readonly #host: Host<'loop' | 'members' | 'shutdown'>
  readonly #peer: string
  readonly #waiting = new Fifo<Delivery>()
  /** Loss counts by reason, reported together when the outbox is empty or the node closes. */
  readonly #unreported = new Map<Reason, number>()
  #inFlightCount = 0
  #inFlightBytes = 0
  #failingSince: number | undefined
  #isEnded = false

  constructor(host: Host<'loop' | 'members' | 'shutdown'>, peer: string) {
    this.#host = host
    this.#peer = peer
  }

  get count(): number {
    return this.#waiting.size + this.#inFlightCount
  }

  add(delivery: Delivery): void {
    if (this.count === 0) this.#failingSince = undefined
    if (this.count >= MAX_WAITING && !this.#host.isClosing) this.#countLoss('overflow')
    else this.#waiting.push(delivery)
    this.#fillWindow()
  }

  /** Called when the member has left. It needs no more updates, so the rest are not reported as lost. */
  end(): void {
    this.#isEnded = true
  }

  reportLosses(): void {
    const loss = { kind: 'channel:lost', channel: 'yjs', peer: this.#peer, direction: 'out' } as const
    for (const [reason, count] of this.#unreported)
      this.#host.reportLoss({ ...loss, reason, count }, REMEDIES[reason])
    this.#unreported.clear()
  }

  #fillWindow(): void {
    while (this.#inFlightBytes < WINDOW_BYTES && this.#waiting.size > 0)
      void this.#deliver(this.#waiting.shift() as Delivery)
    if (this.count === 0) this.reportLosses()
  }

  async #deliver({ sizeBytes, send }: Delivery): Promise<void> {
    const bytes = Math.max(sizeBytes, MIN_BYTES)
    this.#inFlightCount += 1
    this.#inFlightBytes += bytes
    while (await this.#sendNeedsRetry(send)) await this.#host.pause(RETRY_DELAY_MS)
    this.#inFlightCount -= 1
    this.#inFlightBytes -= bytes
    this.#fillWindow()
  }

  async #sendNeedsRetry(send: Delivery['send']): Promise<boolean> {
    const host = this.#host
    if (this.#isEnded) return false
    const state = host.peer(this.#peer)?.state
    const isLate =
      !host.isClosing && host.awake.now - (this.#failingSince ?? host.awake.now) > RETRY_WINDOW_MS
    if (state === undefined || state === 'dead' || isLate) return this.#countLoss('unreachable')
    try {
      await send()
      this.#failingSince = undefined
      return false
    } catch (error) {
      const { code } = error as ZmqnetError
      // The member shares no documents.
      if (code === 'UNKNOWN_VERB') return false
      if (code === 'TOO_LARGE' || code === 'HANDLER_FAILED') return this.#countLoss('unsendable')
      this.#failingSince ??= host.awake.now
      return true
    }
  }

  #countLoss(reason: Reason): false {
    this.#unreported.set(reason, (this.#unreported.get(reason) ?? 0) + 1)
    return false
  }
}
