/**
 * What one end of a stream needs from its node or client, and the measure of its flow control.
 */

import type { Host } from '../../node/host.ts'

export type Clock = Pick<Host, 'now' | 'after' | 'pause' | 'inNextTurn'>

/** The way to the other end. */
export interface Wire {
  write(frame: Uint8Array): void
  /** Resolves when the queue that all streams on this way share has room. Undefined when it has now. */
  room(): Promise<void> | undefined
  readonly maxBodyBytes: number
}

/** So much may be sent before the first credit: about 1,000 small items, or one large one. */
export const FIRST_WINDOW_BYTES = 64 * 1024

/** What an item takes of the window. Empty items count, too. */
export function costOf(bytes: Uint8Array): number {
  return bytes.length + 64
}
