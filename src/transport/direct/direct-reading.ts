/**
 * How the bytes of a direct socket get to its reader. With `onread`, Node.js reads into our buffers. That
 * saves a large allocation for each read, and a copy of large frames.
 */

import type { OnReadOpts } from 'node:net'
import { otherRuntime } from '../os/systems.ts'
import type { DirectConnection } from './direct-connection.ts'
import type { ZmtpReader } from './zmtp-reader.ts'

/** All sockets read into this buffer, and copy what they got before the next one reads. */
const SHARED = Buffer.allocUnsafeSlow(64 * 1024)
/** When this much of a frame is missing, it is read into its place. */
const IN_PLACE_BYTES = 16 * 1024

export interface Reading {
  /** The listener of `data`, for a socket without `onread`. */
  readonly onData: (chunk: Buffer) => void
  /** Other runtimes lack it. */
  readonly onread: OnReadOpts | undefined
}

/** `connectionOf` gives undefined only while the socket is made. */
export function readingOf(reader: ZmtpReader, connectionOf: () => DirectConnection | undefined): Reading {
  const onData = (chunk: Buffer): void => {
    if (connectionOf()?.isReading !== true) return
    reader.push(chunk)
    connectionOf()?.deliver()
  }
  const callback = (bytes: number, buffer: Uint8Array): boolean => {
    if (buffer === SHARED) {
      const chunk = Buffer.allocUnsafe(bytes)
      SHARED.copy(chunk, 0, 0, bytes)
      onData(chunk)
    } else {
      reader.filledGap(bytes)
      connectionOf()?.deliver()
    }
    return true
  }
  const buffer = (): Buffer => (connectionOf()?.isReading && reader.gap(IN_PLACE_BYTES)) || SHARED
  return { onData, onread: otherRuntime() === undefined ? { buffer, callback } : undefined }
}
