/**
 * A pool of buffers for the caller's copies of large bodies. Allocating costs more than copying: the OS has
 * to map the pages, and V8 counts them toward a full garbage collection (decision 018).
 *
 * A buffer is reused only after its receiver has confirmed every byte. A receiver that confirms falsely could
 * read the next body in the buffer, so reuse is limited to the same verb and the same `to`.
 */

import { TimerTask } from '../../base/deadlines.ts'
import type { PendingRequest } from '../../core/rpc/pending-request.ts'
import type { Body } from '../../core/wire/messages.ts'
import type { CoreDriver } from '../runtime/driver.ts'

export const MAX_SPARE_BYTES = 16 * 1024 * 1024
export const SPARE_MS = 1000

interface Spare {
  readonly verb: string
  readonly to: string | undefined
  readonly buffer: Buffer
}

/** The body of one call, copied to the start of a pooled buffer. */
export class BufferLease implements Body {
  readonly type = 'raw'
  readonly bytes: Uint8Array
  readonly spare: Spare
  /** All requests that use this body. A call without `to` may try several members. */
  readonly operations: PendingRequest[] = []

  constructor(spare: Spare, bytes: Uint8Array) {
    spare.buffer.set(bytes)
    this.bytes = spare.buffer.subarray(0, bytes.length)
    this.spare = spare
  }
}

export class BufferPool {
  readonly #driver: Pick<CoreDriver, 'now' | 'schedule'>
  readonly #free: Spare[] = []
  readonly #evictTask = new TimerTask(() => this.#free.splice(0))

  constructor(driver: Pick<CoreDriver, 'now' | 'schedule'>) {
    this.#driver = driver
  }

  lend(verb: string, to: string | undefined, bytes: Uint8Array): BufferLease {
    const { length } = bytes
    const index = this.#free.findIndex(
      ({ buffer, ...of }) =>
        of.verb === verb && of.to === to && buffer.length >= length && buffer.length < 2 * length,
    )
    const [spare] = index < 0 ? [] : this.#free.splice(index, 1)
    return new BufferLease(spare ?? { verb, to, buffer: Buffer.allocUnsafeSlow(length) }, bytes)
  }

  /** Returns the buffer to the pool, unless it may still be read. Call this only after its call has ended. */
  giveBack({ spare, operations }: BufferLease): void {
    if (operations.some(({ phase, unconfirmedSends }) => phase !== 'settled' || unconfirmedSends > 0)) return
    this.#free.push(spare)
    while (this.#free.reduce((sum, { buffer }) => sum + buffer.length, 0) > MAX_SPARE_BYTES)
      this.#free.shift()
    this.#driver.schedule(this.#evictTask, this.#driver.now + SPARE_MS)
  }
}
