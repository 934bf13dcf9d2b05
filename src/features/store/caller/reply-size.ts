/**
 * Estimates the size of the reply to a read, which is unknown until it arrives (P8, P19).
 */

import type { Kind, Reply } from '../protocol/messages.ts'

export class ReplySizeEstimate {
  #bytes = 0
  readonly read = (): number => this.#bytes

  /** The estimate fades slowly, because small and large replies may alternate. */
  note<Result extends Reply<Kind>>(reply: Result): Result {
    this.#bytes = Math.max(bytesOfRead(reply), Math.floor(0.9 * this.#bytes))
    return reply
  }
}

/** Returns the bytes of the keys and values in the reply to a get, a batch of gets or a list. */
export function bytesOfRead(reply: Reply<Kind>): number {
  const { entries, replies } = reply as Partial<Reply<'list'> & Reply<'gets'>>
  const all = (entries ?? replies ?? [reply]) as readonly { key?: string; value?: Uint8Array }[]
  return all.reduce((sum, { key = '', value }) => sum + key.length + (value?.length ?? 0), 0)
}
