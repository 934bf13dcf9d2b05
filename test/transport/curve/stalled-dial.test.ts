/** Secure dials of a process whose event loop is blocked for longer than the listener waits. */

import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { memberKeys } from '../keys.ts'
import { open } from '../recorder.ts'
import { KEYS } from './wire.ts'

const HANDSHAKE_MS = 2000
const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/** Dials, and blocks until the thread of the listener has hung up. Returns what the dialer reports. */
async function dialAndStall(t, key) {
  const settings = { handshakeMs: HANDSHAKE_MS }
  const endpoint = await open(t, settings, KEYS).transport.listen('tcp://127.0.0.1:0')
  const { transport, recorder } = open(t, settings, memberKeys())
  transport.dial([`${key}@${endpoint}`])
  await nextTurn()
  block(HANDSHAKE_MS + 1000)
  return recorder
}

test.serial(
  "a handshake that timed out during the dialer's own stall is retried, without an error or a down event",
  async (t) => {
    const recorder = await dialAndStall(t, KEYS.own.publicKey)
    await recorder.first(({ kind }) => kind === 'up')
    t.deepEqual([recorder.faults, recorder.downs], [[], []])
  },
)

test.serial(
  "a wrong server key is still reported after the dialer's stall, and the link does not come up",
  async (t) => {
    const recorder = await dialAndStall(t, memberKeys().own.publicKey)
    t.regex((await recorder.first(({ kind }) => kind === 'fault')).text, /has another key/)
    t.is(recorder.count('up'), 0)
  },
)
