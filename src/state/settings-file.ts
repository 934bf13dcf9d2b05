/**
 * Reads a file of peers or keys. A mistyped path may name a disk image or a device, which must not be loaded.
 */

import { closeSync, fstatSync, openSync, readSync } from 'node:fs'
import { decodeText } from '../base/decoding.ts'

/** An authority with 10,000 invitations of the largest size takes about half of this. */
const MAX_MIB = 128
const CHUNK_BYTES = 64 * 1024

/** Throws node:fs errors, or an error without a code if the file is too large or is not text. */
export function readSettingsFile(path: string): string {
  const text = decodeText(readBytes(path))
  if (typeof text !== 'string') throw new Error(`it ${text.message}`)
  return text
}

function readBytes(path: string): Buffer {
  const descriptor = openSync(path, 'r')
  try {
    const { size } = fstatSync(descriptor)
    const chunks: Buffer[] = []
    // A pipe or device has no size, so the bytes are counted too.
    for (let bytes = 0; Math.max(size, bytes) <= MAX_MIB * 2 ** 20; ) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
      const length = readSync(descriptor, chunk)
      if (length === 0) return Buffer.concat(chunks)
      chunks.push(chunk.subarray(0, length))
      bytes += length
    }
    throw new Error(`it has more than ${MAX_MIB} MiB; check the path`)
  } finally {
    closeSync(descriptor)
  }
}
