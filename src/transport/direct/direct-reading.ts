/**
 * Feeds the bytes of a direct socket to its ZmtpReader. With `onread`, Node.js reads into buffers that we
 * supply, which saves a large allocation per read and a copy of large frames.
 */

import type { OnReadOpts } from 'node:net'
import { turnMeter } from '../../event-loop/turn-meter.ts'
import { otherRuntime } from '../os/systems.ts'
import type { ZmtpReader } from './zmtp-reader.ts'

/** Read buffer shared by all sockets. Each socket copies its bytes out before the next read. */
const SHARED = Buffer.allocUnsafeSlow(64 * 1024)
/** libuv reads a socket at most 32 times in a turn, so a process with long turns needs a larger buffer. */
const WIDE_BYTES = 512 * 1024
let wide: Buffer | undefined
/** If at least this much of a frame is missing, the socket reads directly into the frame's buffer. */
const IN_PLACE_BYTES = 16 * 1024

interface Consumer {
  readonly isReading: boolean
  deliver(): void
}

export interface Reading {
  /** The `data` listener, for sockets without `onread`. */
  readonly onData: (chunk: Buffer) => void
  /** Undefined on Bun and Deno, which do not support `onread`. */
  readonly onread: OnReadOpts | undefined
}

/** `connectionOf` returns undefined if the connection does not exist yet or has been removed. */
export function readingOf(reader: ZmtpReader, connectionOf: () => Consumer | undefined): Reading {
  const onData = (chunk: Buffer): void => {
    if (connectionOf()?.isReading !== true) return
    reader.push(chunk)
    connectionOf()?.deliver()
  }
  const callback = (bytes: number, buffer: Uint8Array): boolean => {
    if (buffer === SHARED || buffer === wide) {
      const chunk = Buffer.allocUnsafe(bytes)
      ;(buffer as Buffer).copy(chunk, 0, 0, bytes)
      onData(chunk)
    } else {
      reader.filledGap(bytes)
      connectionOf()?.deliver()
    }
    return true
  }
  const buffer = (): Buffer => {
    if (turnMeter.steadyMs === 0) return (connectionOf()?.isReading && reader.gap(IN_PLACE_BYTES)) || SHARED
    wide ??= Buffer.allocUnsafeSlow(WIDE_BYTES)
    return wide
  }
  return { onData, onread: otherRuntime() === undefined ? { buffer, callback } : undefined }
}
