/**
 * What is said of a failed handshake, for each thing that libzmq can tell of it. Which one it tells is a
 * matter of who comes first, the other's greeting or the end of its connection; so the real handshakes of
 * curve/links.test.ts do not reach all of them in each run.
 */

import test from 'ava'
import { explainHandshakeError } from '../../../src/transport/connections/handshake.ts'
import type { MonitorEvent } from '../../../src/transport/connections/sockets.ts'

function fault(code: string, type = 'handshake:error:protocol'): MonitorEvent {
  return { type, error: Object.assign(new Error(`told as ${code}`), { code }) }
}

test('explainHandshakeError words a mechanism mismatch differently for a secure and a plain node', (t) => {
  const mismatch = fault('ERR_ZMTP_MECHANISM_MISMATCH')
  t.is(explainHandshakeError(mismatch, true), 'it does not speak CURVE')
  t.is(explainHandshakeError(mismatch, false), 'it accepts only peers with an invitation')
})

test('explainHandshakeError lists the possible causes when the peer closes with EPIPE or ECONNRESET', (t) => {
  for (const code of ['EPIPE', 'ECONNRESET']) {
    const event = fault(code, 'handshake:error:other')
    t.regex(
      explainHandshakeError(event, true) ?? '',
      /^it closed the connection: it has another key .*told as E/,
    )
    t.regex(
      explainHandshakeError(event, false) ?? '',
      /^it closed the connection: it accepts only .*told as E/,
    )
  }
})

test('explainHandshakeError explains an auth failure, ignores EAGAIN, and quotes the message of other errors', (t) => {
  t.is(
    explainHandshakeError(fault('ANY', 'handshake:error:auth'), true),
    'it belongs to another mesh, and does not accept our invitation',
  )
  t.is(explainHandshakeError(fault('EAGAIN'), true), undefined)
  t.regex(explainHandshakeError(fault('ERR_ZMTP_UNSPECIFIED'), true) ?? '', /told as ERR_ZMTP_UNSPECIFIED/)
  t.is(
    typeof explainHandshakeError({ type: 'handshake:error:other' }, false),
    'string',
    'without an error too',
  )
})
