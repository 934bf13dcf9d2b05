/**
 * Buffers the output of a command that prints a live feed, so that a burst arrives whole at a slow reader,
 * and the memory stays bounded.
 *
 * The buffer of stdout cannot do that. It writes all that it holds as one batch, and shows no progress until
 * that ends. A publisher would take so long a pause for a stuck subscriber, and stop waiting for it.
 */

import { Fifo } from '../../base/fifo.ts'
import type { Io } from './io.ts'
import type { Context, OptionTable } from './options.ts'
import { createOutput } from './output.ts'

export const MAX_BUFFERED_BYTES = 32 * 1024 * 1024
/** How much stdout holds at a time. */
const BATCH_BYTES = 16 * 1024

/** Runs `work` with an `io` whose `drained` waits only while the buffer is full, and until an interrupt. */
export async function withOutputBuffer<T extends OptionTable>(
  context: Context<T>,
  work: (context: Context<T>) => Promise<number>,
): Promise<number> {
  const { stdout, interrupt } = context.io
  const buffered = new Fifo<string | Uint8Array>()
  let bufferedBytes = 0
  let wake = (): void => {}
  const forward = (upToBytes: number): void => {
    while (buffered.size > 0 && (stdout.writableLength ?? 0) < upToBytes) {
      const text = buffered.shift() as string | Uint8Array
      bufferedBytes -= Buffer.byteLength(text)
      stdout.write(text, forwardBatch)
    }
    wake()
  }
  const forwardBatch = (): void => forward(BATCH_BYTES)
  const write = (text: string | Uint8Array): void => {
    buffered.push(text)
    bufferedBytes += Buffer.byteLength(text)
    forwardBatch()
  }
  const drained = async (): Promise<void> => {
    while (bufferedBytes >= MAX_BUFFERED_BYTES && !interrupt.aborted)
      await new Promise<void>((resolve) => {
        wake = resolve
      })
  }
  interrupt.addEventListener('abort', () => wake())
  const io: Io = { ...context.io, stdout: { write, isTTY: stdout.isTTY === true }, drained }
  try {
    return await work({ ...context, io, out: createOutput(io) })
  } finally {
    // An error report must follow this output, and the process flushes stdout before it exits.
    forward(Number.POSITIVE_INFINITY)
  }
}
