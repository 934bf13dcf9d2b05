/** Reads a ZMTP stream in two ways: with the real reader, and with a plain twin that checks nothing. */

import assert from 'node:assert'
import {
  COMMAND,
  GREETING_BYTES,
  headerBytes,
  LONG,
  MORE,
  writeHeader,
} from '../dist/src/transport/direct/zmtp.js'
import { MAX_FRAMES, ZmtpReader } from '../dist/src/transport/direct/zmtp-reader.js'
import { cutIntoChunks } from './input.js'

const MAX_FRAME_BYTES = 40_000
const ERROR_CODES = ['ERR_ZMTP_MALFORMED', 'ERR_ZMTP_MECHANISM_MISMATCH', 'ERR_ZMTP_NOT_ADMITTED']

/** Returns the items of a stream, which must not depend on its chunks. */
export function readStream(newMechanism, bytes) {
  const items = readChunks(newMechanism(), [Buffer.from(bytes)])
  assert.deepStrictEqual(readChunks(newMechanism(), cutIntoChunks(bytes)), items)
  for (const [index, { fault }] of items.entries()) {
    if (fault === undefined) continue
    assert.equal(index, items.length - 1, 'a fault is the last item')
    assert(ERROR_CODES.includes(fault.code), fault.code)
    // The reader also turns a RangeError of a handshake into a fault, but that has another wording.
    assert.match(fault.text, /^(it|its|the) /)
  }
  return items
}

function readChunks(mechanism, chunks) {
  const reader = new ZmtpReader(mechanism, MAX_FRAME_BYTES, (_first, size) => Buffer.alloc(size))
  const items = []
  for (const chunk of chunks) {
    // A socket reads a large frame straight into its place.
    const gap = reader.gap(chunk.length)
    if (gap === undefined) reader.push(chunk)
    else reader.filledGap(chunk.copy(gap))
    for (let item = reader.next(); item !== undefined; item = reader.next()) {
      const { kind, body, reply, fault } = item
      items.push(Array.isArray(item) ? { kind: 'message', frames: item } : { kind, body, reply, fault })
    }
  }
  return items
}

/** The complete frames after the greeting. */
export function plainFrames(bytes) {
  const frames = []
  for (let at = GREETING_BYTES; ; ) {
    const flags = bytes[at]
    const start = at + (flags & LONG ? 9 : 2)
    if (start > bytes.length) return frames
    at = start + (flags & LONG ? Number(bytes.readBigUInt64BE(at + 1)) : bytes[at + 1])
    if (at > bytes.length) return frames
    frames.push({ flags, body: bytes.subarray(start, at) })
  }
}

/** Checks that the reader has found the messages and commands of `frames`, up to its first fault. */
export function checkAgainstTwin(items, frames) {
  const expected = []
  let message = []
  for (const { flags, body } of frames) {
    if (flags & COMMAND) expected.push(body)
    else message.push(body)
    if (flags & (COMMAND | MORE)) continue
    expected.push(message.slice(0, MAX_FRAMES))
    message = []
  }
  const found = items.flatMap(({ frames, body }) => (frames || body ? [frames ?? body] : []))
  assert.deepStrictEqual(found, items.at(-1).fault ? expected.slice(0, found.length) : expected)
}

export function encodeFrame(body, flags) {
  const header = Buffer.alloc(headerBytes(body.length))
  writeHeader(header, 0, body.length, flags)
  return Buffer.concat([header, Buffer.from(body)])
}
