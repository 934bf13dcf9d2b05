/**
 * Turns a failed handshake into a log message. libzmq reports little: a dialer learns that its own key was
 * rejected, but not that it expected the wrong server key. The messages never contain a key.
 */

import { describeError } from '../os/error-text.ts'
import type { MonitorEvent } from './sockets.ts'

/** Explains a `handshake:error:*` event. Returns undefined for a timeout, which is reported elsewhere. */
export function explainHandshakeError({ type, error }: MonitorEvent, isSecure: boolean): string | undefined {
  const code = error !== undefined && 'code' in error ? error.code : undefined
  // The handshake timed out.
  if (code === 'EAGAIN') return undefined
  if (type === 'handshake:error:auth') return 'it belongs to another mesh, and does not accept our invitation'
  if (code === 'ERR_ZMTP_MECHANISM_MISMATCH') {
    return isSecure ? 'it does not speak CURVE' : 'it accepts only peers with an invitation'
  }
  const text = describeError(error)
  if (code !== 'EPIPE' && code !== 'ECONNRESET') return text
  return isSecure
    ? 'it closed the connection: it has another key than the one that was dialed, ' +
        `is not secure, or was busy; ${text}`
    : `it closed the connection: it accepts only peers with an invitation, or is not a ZeroMQ peer; ${text}`
}
