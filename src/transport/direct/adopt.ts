/**
 * Gives an accepted socket `onread`, which a server of node:net does not offer. This is the only use of
 * internals of Node.js: the field `_handle` and the option `handle`.
 */

import { Socket } from 'node:net'
import type { Reading } from './direct-reading.ts'

/**
 * Moves the handle of a socket that has not read yet to a new one, and starts to read. Where the internals
 * are different, the socket itself reads, with `data`.
 */
export function adopt(accepted: Socket, { onData, onread }: Reading): Socket {
  const internals = accepted as unknown as { _handle?: { useUserBuffer?: unknown } | null }
  const handle = internals._handle
  if (onread === undefined || typeof handle?.useUserBuffer !== 'function')
    return accepted.on('data', onData).resume()
  internals._handle = null
  accepted.destroy()
  return new Socket({ handle, onread, allowHalfOpen: false } as object).resume()
}
