/**
 * Sealed frames, the form of ZeroMQ messages on a secure link (J8 to J10).
 *
 * CURVE authenticates each frame by itself, but a message may have two. A sealed frame holds both frames of a
 * message, and a sequence number. So a frame that is removed on the path, or paired with another, breaks the
 * connection on any kind of socket, and every layer above already recovers from that in order.
 */

import { FRAME_MAGIC, TRANSFER_BODY_BYTES } from './limits.ts'
import { asBuffer } from './reader.ts'

const SEALED_FORMAT = 2
/** FRAME_MAGIC, SEALED_FORMAT, the sequence number, the next expected one, and the size of frame 1. */
const HEADER = { numberAt: 2, expectedAt: 6, sizeAt: 10, bytes: 14 }

type Frames = readonly Uint8Array[]

/** The sequence numbers of one connection. They wrap at 2^32. */
export class FrameSeal {
  /** True once both ends have announced CAPABILITY_SEALED_FRAMES. */
  isAgreed: boolean
  /** The number of the next frame to send. */
  sent = 0
  #received = 0
  /** The peer has received all frames before this number. */
  #confirmed = 0

  constructor(isAgreed = false) {
    this.isAgreed = isAgreed
  }

  /** Returns what to send for the output of `pack`. */
  seal(frames: Frames, allocate: (bytes: number, seal: FrameSeal) => Buffer): Frames {
    const [first, body] = frames
    if (!this.isAgreed || first === undefined) return frames
    const sealed = allocate(HEADER.bytes + first.length + (body?.length ?? 0), this)
    sealed[0] = FRAME_MAGIC
    sealed[1] = SEALED_FORMAT
    sealed.writeUInt32BE(this.sent, HEADER.numberAt)
    sealed.writeUInt32BE(this.#received, HEADER.expectedAt)
    sealed.writeUInt32BE(first.length, HEADER.sizeAt)
    sealed.set(first, HEADER.bytes)
    if (body !== undefined) sealed.set(body, HEADER.bytes + first.length)
    this.sent = (this.sent + 1) >>> 0
    return [sealed]
  }

  /** True if the peer has received the frame with this number. */
  isConfirmed(number: number): boolean {
    return ((this.#confirmed - number) | 0) > 0
  }

  /**
   * Checks a received message, and returns why the connection must end, if so. A single frame that is not
   * sealed passes: the other end sends those while it has no session.
   */
  check(frames: Frames): string | undefined {
    const sealed = sealedOf(frames)
    if (frames.length > 1 && (this.isAgreed || sealed !== undefined))
      return `A message has ${frames.length} frames instead of one, so it was changed on the network`
    if (sealed === undefined) return undefined
    const number = sealed.readUInt32BE(HEADER.numberAt)
    if (number !== this.#received)
      return `Frame ${number} arrived instead of frame ${this.#received}, so frames were lost on the network`
    this.#received = (number + 1) >>> 0
    this.#confirmed = sealed.readUInt32BE(HEADER.expectedAt)
    return undefined
  }
}

/** Returns the frames inside a sealed frame, and any other message unchanged. Never throws. */
export function unseal(frames: Frames): Frames {
  const sealed = sealedOf(frames)
  if (sealed === undefined) return frames
  const bodyAt = HEADER.bytes + sealed.readUInt32BE(HEADER.sizeAt)
  const first = sealed.subarray(HEADER.bytes, bodyAt)
  if (bodyAt === sealed.length) return [first]
  const body = sealed.subarray(bodyAt)
  // A body must fill its own ArrayBuffer, like a second frame. The largest ones are copied later anyway.
  // `Buffer.from` would not do: on Node.js 26, it takes up to 32 KiB from a shared pool.
  return [first, body.length < TRANSFER_BODY_BYTES ? asBuffer(new Uint8Array(body)) : body]
}

function sealedOf([first]: Frames): Buffer | undefined {
  if (first?.[0] !== FRAME_MAGIC || first[1] !== SEALED_FORMAT || first.length < HEADER.bytes)
    return undefined
  return asBuffer(first)
}
