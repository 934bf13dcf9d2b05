/**
 * The memory of sealed frames. Large buffers are reused, because a new one for each frame cost calls of 1 MiB
 * a sixth of their rate. libzmq reads a buffer after `send` has returned, so only the peer can tell that it
 * is free. Connections share none, so a peer that lies can only damage its own messages.
 */

import { MAX_FRAME_BYTES, TRANSFER_BODY_BYTES } from '../../core/wire/limits.ts'
import type { FrameSeal } from '../../core/wire/seal.ts'

/** Enough for the large chunks that a connection may have in flight. */
const MAX_REUSED_BUFFERS = 8

/** The buffers of a connection's large frames, oldest first. Weak, so that an idle one retains nothing. */
const buffersOf = new WeakMap<FrameSeal, { readonly number: number; readonly ref: WeakRef<Buffer> }[]>()

/** Returns the memory for the next frame of `seal`. */
export function allocateFrame(bytes: number, seal: FrameSeal): Buffer {
  if (bytes < TRANSFER_BODY_BYTES) return Buffer.allocUnsafe(bytes)
  const buffers = buffersOf.get(seal) ?? []
  buffersOf.set(seal, buffers)
  const isFree = buffers[0] !== undefined && seal.isConfirmed(buffers[0].number)
  const buffer = (isFree && buffers.shift()?.ref.deref()) || Buffer.allocUnsafeSlow(MAX_FRAME_BYTES)
  if (buffers.length < MAX_REUSED_BUFFERS) buffers.push({ number: seal.sent, ref: new WeakRef(buffer) })
  return buffer.subarray(0, bytes)
}
